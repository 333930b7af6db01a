/*
 * A fake resolver for tests that need a host name with several addresses.
 */
#pragma once

#include <stddef.h>

#define NAMES_FAKE "several.test"

/*
 * Sets the IPv4 addresses of NAMES_FAKE, in order. With n == 0, lookups fail as
 * if the name server were down.
 */
void names_fake_set(const char *const *addresses, size_t n);
