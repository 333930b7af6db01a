/*
 * Reads the CPU time and memory use of a process from /proc.
 *
 * Thread: any.
 */
#include "tests/bench/daemon_use.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "store/base/check.h"
#include "tests/tools/tool.h"

static FILE *open_proc(pid_t pid, const char *name)
{
	char path[64];
	FILE *file;

	(void)snprintf(path, sizeof(path), "/proc/%ld/%s", (long)pid, name);
	file = fopen(path, "re");
	if (file == NULL) {
		tool_die(errno, "%s", path);
	}
	return file;
}

/* Reads utime and stime, fields 14 and 15, in clock ticks. See proc(5). */
static void get_cpu(pid_t pid, struct daemon_use *out)
{
	enum { FIRST_AFTER_NAME = 3, USER = 14, SYSTEM = 15 };
	FILE *file = open_proc(pid, "stat");
	char *words[SYSTEM - FIRST_AFTER_NAME + 1];
	char line[1024] = "";
	uint64_t user;
	uint64_t system;
	char *rest;

	/* On failure, the empty line is rejected below. */
	(void)fgets(line, sizeof(line), file);
	(void)fclose(file);
	rest = strrchr(line, ')');
	if (rest == NULL ||
	    tool_split(rest + 1, words, ARRAY_SIZE(words)) !=
		    ARRAY_SIZE(words) ||
	    !tool_parse(words[USER - FIRST_AFTER_NAME], &user) ||
	    !tool_parse(words[SYSTEM - FIRST_AFTER_NAME], &system)) {
		tool_die(0, "/proc/%ld/stat: cannot be parsed", (long)pid);
	}
	out->cpu_seconds =
		(double)(user + system) / (double)sysconf(_SC_CLK_TCK);
}

static void get_memory(pid_t pid, struct daemon_use *out)
{
	FILE *file = open_proc(pid, "status");
	char line[256];
	char *words[2];
	uint64_t kib;

	out->memory_mib = 0;
	out->memory_max_mib = 0;
	while (fgets(line, sizeof(line), file) != NULL) {
		if (tool_split(line, words, 2) != 2 ||
		    !tool_parse(words[1], &kib)) {
			continue;
		}
		if (strcmp(words[0], "VmRSS:") == 0) {
			out->memory_mib = (double)kib / 1024;
		} else if (strcmp(words[0], "VmHWM:") == 0) {
			out->memory_max_mib = (double)kib / 1024;
		}
	}
	(void)fclose(file);
}

void daemon_use_get(pid_t pid, struct daemon_use *out)
{
	get_cpu(pid, out);
	get_memory(pid, out);
}
