/*
 * Repeats one file operation for a fixed time, and at least once.
 *
 *    bench_mount OPERATION MILLISECONDS PATH...
 *
 * One thread works on each PATH, an existing file of 100 bytes on any file
 * system. operations.c lists the operations, and repeat.h describes the output.
 *
 * Thread: main.
 */
#include "tests/bench/operations.h"
#include "tests/bench/repeat.h"
#include "tests/tools/tool.h"

int main(int argc, char **argv)
{
	if (argc < 4) {
		tool_die(0,
			 "usage: bench_mount OPERATION MILLISECONDS PATH...");
	}
	repeat(operation_find(argv[1]), argv[2], argv + 3, (size_t)argc - 3);
	return 0;
}
