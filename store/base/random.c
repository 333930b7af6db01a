/* Random numbers from getrandom(2). Thread: any. */
#include <sys/random.h>

#include "store/base/check.h"
#include "store/base/random.h"

void random_bytes(void *out, size_t len)
{
	/* getrandom(2) never returns a short count for up to 256 bytes. */
	CHECK(len <= 256 && getrandom(out, len, 0) == (ssize_t)len);
}

uint64_t random_id(void)
{
	uint64_t id = 0;

	while (id == 0) {
		random_bytes(&id, sizeof(id));
	}
	return id;
}
