/* Walks the tree of processes; see descendants.h. */
#include "fs/huffctl/lock/descendants.h"

#include <glob.h>
#include <stdio.h>
#include <unistd.h>

#include "store/base/check.h"

enum { PATH_BYTES = 64 };

bool descendants_are_visible(void)
{
	char path[PATH_BYTES];

	(void)snprintf(path, sizeof(path), "/proc/self/task/%d/children",
		       getpid());
	return access(path, R_OK) == 0;
}

static void add_listed(struct pids *list, const char *path)
{
	FILE *file = fopen(path, "re");
	pid_t pid;

	if (file == NULL) {
		return; /* The thread has ended. */
	}
	/* NOLINTNEXTLINE(cert-err34-c,*-conversion): the kernel wrote it. */
	while (fscanf(file, "%d", &pid) == 1) {
		/*
		 * Skip a reaped child, which shows as 0. To kill(), that would
		 * mean our own group.
		 */
		if (pid > 0) {
			check_grow((void **)&list->ids, list->n, &list->size,
				   sizeof(pid));
			list->ids[list->n++] = pid;
		}
	}
	(void)fclose(file);
}

static void add_children(struct pids *list, pid_t parent)
{
	char pattern[PATH_BYTES];
	glob_t threads = {.gl_pathc = 0};

	(void)snprintf(pattern, sizeof(pattern), "/proc/%d/task/*/children",
		       parent);
	(void)glob(pattern, GLOB_NOSORT, NULL, &threads);
	for (size_t i = 0; i < threads.gl_pathc; i++) {
		add_listed(list, threads.gl_pathv[i]);
	}
	globfree(&threads);
}

struct pids descendants_list_children(void)
{
	struct pids list = {.n = 0};

	add_children(&list, getpid());
	return list;
}

struct pids descendants_list(const struct pids *except)
{
	struct pids list = descendants_list_children();

	for (size_t i = 0; i < except->n; i++) {
		descendants_forget(&list, except->ids[i]);
	}
	for (size_t i = 0; i < list.n; i++) {
		add_children(&list, list.ids[i]);
	}
	return list;
}

void descendants_forget(struct pids *list, pid_t pid)
{
	for (size_t i = 0; i < list->n; i++) {
		if (list->ids[i] == pid) {
			list->ids[i] = list->ids[--list->n];
			return;
		}
	}
}
