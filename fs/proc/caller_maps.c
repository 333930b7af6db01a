/* Inspects a caller's memory mappings. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/sysmacros.h>

#include "fs/proc/caller_i.h"
#include "store/base/check.h"

/* The struct procmap_query of Linux 6.11, which older headers lack. */
struct vma_query {
	uint64_t size, flags, address;
	uint64_t start, end, vma_flags, page_size, offset, ino;
	uint32_t major, minor, name_size, build_id_size;
	uint64_t name, build_id;
};

#define VMA_QUERY _IOWR('f', 17, struct vma_query)

enum { VMA_WRITABLE = 0x02, VMA_SHARED = 0x08 };

struct maps_query {
	pid_t tid;
	dev_t device;
	struct caller_maps seen;
	int answer;
	size_t n;
	uint64_t inos[] __attribute__((counted_by(n)));
};

/* Returns 1 plus the file's index in q->inos, or 0. */
static int find_file(const struct maps_query *q, dev_t device, uint64_t ino)
{
	for (size_t i = 0; device == q->device && i < q->n; i++) {
		if (q->inos[i] == ino) {
			return (int)i + 1;
		}
	}
	return 0;
}

/* Returns true if the mapping that the last scan found still cannot store. */
static bool is_still_harmless(const struct maps_query *q, FILE *maps)
{
	const uint64_t stores = VMA_WRITABLE | VMA_SHARED;
	struct vma_query vma = {.size = sizeof(vma),
				.address = q->seen.address};

	return ioctl(fileno(maps), VMA_QUERY, &vma) == 0 &&
	       find_file(q, makedev(vma.major, vma.minor), vma.ino) != 0 &&
	       (vma.vma_flags & stores) != stores;
}

static void scan(struct maps_query *q, FILE *maps, const atomic_bool *expired)
{
	unsigned long long address;
	unsigned long long ino;
	unsigned high;
	unsigned low;
	char mode[5];

	/* The kernel's numbers fit. NOLINTNEXTLINE(*-err34-c,*-unchecked-*) */
	while (fscanf(maps, "%llx-%*x %4s %*x %x:%x %llu%*[^\n]", &address,
		      mode, &high, &low, &ino) == 5 &&
	       q->answer <= 0 && !atomic_load(expired)) {
		const int found = find_file(q, makedev(high, low), ino);

		q->answer = mode[1] == 'w' && mode[3] == 's' ? found : 0;
		if (found != 0) {
			q->seen.address = address;
		}
	}
}

static void maps_job(void *data, const atomic_bool *expired)
{
	struct maps_query *q = data;
	char path[PROC_PATH_MAX];
	char sizes[PROC_TEXT_MAX];
	FILE *maps = proc_path(q->tid, "maps", path) ? fopen(path, "re") : NULL;
	uint64_t pages;

	if (maps == NULL) {
		return;
	}
	(void)proc_read(q->tid, "statm", sizes); /* On error it is empty. */
	pages = strtoull(sizes, NULL, 10);
	if (pages != 0 && pages == q->seen.pages &&
	    is_still_harmless(q, maps)) {
		q->answer = 0;
	} else {
		scan(q, maps, expired);
		q->seen.pages = q->answer == 0 ? pages : 0;
	}
	(void)fclose(maps);
}

int caller_maps_for_writing(pid_t tid, dev_t device, const uint64_t *inos,
			    size_t n, struct caller_maps *seen)
{
	const size_t size = sizeof(struct maps_query) + n * sizeof(*inos);
	struct maps_query *q = check_malloc(size);
	int rv = -ETIMEDOUT;

	*q = (struct maps_query){tid, device, *seen, -EACCES, n};
	memcpy(q->inos, inos, n * sizeof(*inos));
	if (inspect_wait(maps_job, q, size)) {
		*seen = q->seen;
		rv = q->answer;
	}
	free(q);
	return rv;
}
