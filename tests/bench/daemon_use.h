/*
 * Reads the CPU time and memory use of a process from /proc.
 */
#pragma once

#include <sys/types.h>

struct daemon_use {
	double cpu_seconds; /* Since the process started. */
	double memory_mib;
	double memory_max_mib;
};

/* Exits if the process does not exist. */
void daemon_use_get(pid_t pid, struct daemon_use *out);
