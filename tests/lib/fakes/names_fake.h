/*
 * A name that stands for several addresses, in a test program: getaddrinfo(3)
 * is replaced for it.
 */
#pragma once

#include <stddef.h>

#define NAMES_FAKE "several.test"

/*
 * What NAMES_FAKE stands for from now on: IPv4 addresses, in this order. None:
 * the machine's name server does not answer.
 */
void names_fake_set(const char *const *addresses, size_t n);
