/*
 * The names in the root that belong to the mount's control files. The list is
 * final, because any other name may belong to a user's file, and because the
 * result of a transaction depends on it. Further control files go under .ctl.
 *
 * Thread: any.
 */
#pragma once

#include <stddef.h>

/* `name` needs no NUL. */
bool reserved_in_root(const char *name, size_t len);
