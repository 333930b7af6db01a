#include "cluster/disk/checksum.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include <xxhash.h>

#include "store/base/check.h"

size_t checksum_add(char *text, size_t size, size_t len)
{
	CHECK(len + CHECKSUM_LEN < size);
	return len + (size_t)snprintf(text + len, size - len,
				      "checksum = %016" PRIx64 "\n",
				      (uint64_t)XXH3_64bits(text, len));
}

bool checksum_take(char *text)
{
	char last[CHECKSUM_LEN + 1];
	size_t len = strlen(text);
	char *line;

	if (len < CHECKSUM_LEN) {
		return false;
	}
	line = text + len - CHECKSUM_LEN;
	memcpy(last, line, sizeof(last));
	(void)checksum_add(text, len + 1, len - CHECKSUM_LEN);
	if (strcmp(line, last) != 0) {
		return false;
	}
	*line = '\0';
	return true;
}
