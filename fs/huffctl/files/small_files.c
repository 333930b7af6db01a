/* Reads small files in parallel; see small_files.h. */
#include "fs/huffctl/files/small_files.h"

#include <fcntl.h>
#include <sys/param.h>
#include <unistd.h>

#include "fs/huffctl/files/get.h"
#include "store/base/thread.h"

enum { THREADS_MAX = 7, FILES_PER_THREAD = 2 };

static void read_file(int dir, const char *name, struct small_file *out)
{
	const int fd = openat(dir, name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK);
	ssize_t n;

	out->revision = -1;
	if (fd < 0) {
		return;
	}
	/* This is one request, so a short read means the end of the file. */
	n = read(fd, out->value, sizeof(out->value));
	if (n >= 0 && n < SMALL_FILE_BYTES) {
		out->len = (uint32_t)n;
		out->revision = get_revision_of(fd);
	}
	(void)close(fd);
}

static void *read_files(void *arg)
{
	struct small_files *f = arg;
	int i;

	while ((i = atomic_fetch_add(&f->next, 1)) < f->n) {
		read_file(f->dir, f->names[i]->d_name, &f->at[i]);
	}
	return NULL;
}

int small_files_read(struct small_files *f, int dir, struct dirent **names,
		     int n)
{
	pthread_t threads[THREADS_MAX];
	int started = 0;

	f->dir = dir;
	f->names = names;
	f->n = 0;
	f->next = 0;
	while (f->n < MIN(n, SMALL_FILES_MAX) &&
	       names[f->n]->d_type == DT_REG) {
		f->n++;
	}
	while (started < MIN(f->n / FILES_PER_THREAD - 1, THREADS_MAX) &&
	       thread_start(&threads[started], "reader", read_files, f) == 0) {
		started++;
	}
	(void)read_files(f);
	while (started > 0) {
		(void)pthread_join(threads[--started], NULL);
	}
	return f->n;
}
