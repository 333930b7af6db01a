/*
 * Replaces getaddrinfo(3) and freeaddrinfo(3) for the name NAMES_FAKE.
 *
 * Thread: any. An abandoned lookup can outlive the test that started it.
 */
#include <arpa/inet.h>
#include <dlfcn.h>
#include <netdb.h>
#include <netinet/in.h>
#include <pthread.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "store/base/check.h"
#include "tests/lib/fakes/names_fake.h"

/* libuv calls these functions, so the program must export them. */
#define VISIBLE __attribute__((visibility("default")))

enum { ADDRESSES_MAX = 8 };

struct made {
	struct addrinfo info; /* Must be first: it is passed to free(). */
	struct sockaddr_in address;
};

static pthread_mutex_t set_mutex = PTHREAD_MUTEX_INITIALIZER;
static struct in_addr set[ADDRESSES_MAX];
static size_t set_n;

void names_fake_set(const char *const *addresses, size_t n)
{
	size_t i;

	CHECK(n <= ADDRESSES_MAX);
	CHECK(pthread_mutex_lock(&set_mutex) == 0);
	for (i = 0; i < n; i++) {
		CHECK(inet_pton(AF_INET, addresses[i], &set[i]) == 1);
	}
	set_n = n;
	CHECK(pthread_mutex_unlock(&set_mutex) == 0);
}

static struct addrinfo *make(const char *service, size_t i)
{
	struct made *made = check_calloc(1, sizeof(*made));

	made->address.sin_family = AF_INET;
	made->address.sin_addr = set[i];
	made->address.sin_port = htons((uint16_t)strtoul(service, NULL, 10));
	made->info.ai_family = AF_INET;
	made->info.ai_socktype = SOCK_STREAM;
	made->info.ai_addr = (struct sockaddr *)&made->address;
	made->info.ai_addrlen = sizeof(made->address);
	return &made->info;
}

/* Recognises a fake result by the position of its address. */
static bool is_made(const struct addrinfo *info)
{
	return (const void *)info->ai_addr ==
	       (const void *)&((const struct made *)(const void *)info)
		       ->address;
}

VISIBLE int getaddrinfo(const char *restrict name, const char *restrict service,
			const struct addrinfo *restrict hints,
			struct addrinfo **restrict found)
{
	int (*real)(const char *, const char *, const struct addrinfo *,
		    struct addrinfo **);
	size_t i;

	if (strcmp(name, NAMES_FAKE) != 0) {
		*(void **)&real = dlsym(RTLD_NEXT, "getaddrinfo");
		return real(name, service, hints, found);
	}
	*found = NULL;
	if ((hints->ai_flags & AI_NUMERICHOST) != 0) {
		return EAI_NONAME;
	}
	CHECK(pthread_mutex_lock(&set_mutex) == 0);
	for (i = set_n; i > 0; i--) {
		struct addrinfo *info = make(service, i - 1);

		info->ai_next = *found;
		*found = info;
	}
	CHECK(pthread_mutex_unlock(&set_mutex) == 0);
	return *found != NULL ? 0 : EAI_AGAIN;
}

VISIBLE void freeaddrinfo(struct addrinfo *found)
{
	void (*real)(struct addrinfo *);
	struct addrinfo *next;

	if (found != NULL && !is_made(found)) {
		*(void **)&real = dlsym(RTLD_NEXT, "freeaddrinfo");
		real(found);
		return;
	}
	for (; found != NULL; found = next) {
		next = found->ai_next;
		free(found);
	}
}
