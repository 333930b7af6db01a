/* The commands that save, verify and restore a backup. */
#pragma once

#include "cluster/huffctl/arguments.h"

/* These return the exit status. */
int snapshot_save(const struct arguments *args);
int snapshot_verify(const struct arguments *args);
int snapshot_restore(const struct arguments *args);
