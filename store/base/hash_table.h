/*
 * uthash, set to abort with a message if an allocation fails. By default it
 * calls exit(-1) and prints nothing.
 */
#pragma once

#include "store/base/check.h"

/* NOLINTNEXTLINE(readability-identifier-naming) */
#define uthash_fatal(why) check_failed(why, __FILE__, __LINE__)

#include <uthash.h>
