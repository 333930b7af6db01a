/* Adds the mount's problems to the node's, and prints them; see health.h. */
#include "fs/control/health.h"

#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>

#include "store/base/text.h"

/*
 * Checks that the path still leads to our mount, because the kernel does not
 * report a lazy unmount while programs use the mount. This statx(2) asks for no
 * attribute, so it sends the daemon no request.
 */
static void examine_mount(struct health *h, const struct health_mount *mount)
{
	const dev_t device = atomic_load(&mount->device);
	const int flags = AT_STATX_DONT_SYNC | AT_NO_AUTOMOUNT;
	struct statx st;

	if (atomic_load(&mount->is_cache_stale)) {
		problem_set(health_add(h), PROBLEM_CACHE_STALE,
			    "a changed name is still in the kernel's cache, so "
			    "lock requests on this node time out");
	}
	if (device == 0) {
		return;
	}
	if (statx(AT_FDCWD, mount->path, flags, 0, &st) == 0
		    ? makedev(st.stx_dev_major, st.stx_dev_minor) != device
		    : errno == ENOENT) {
		struct problem *p = health_add(h);

		problem_set(p, PROBLEM_UNMOUNTED,
			    "%s does not lead to this daemon's mount any more",
			    mount->path);
		problem_advise(p, "restart the daemon");
	}
}

void health_examine(const struct node_status *s,
		    const struct health_mount *mount, struct health *out)
{
	health_examine_node(s, out);
	examine_mount(out, mount);
	for (unsigned i = 0; i < out->n; i++) {
		text_escape_in_place(out->problems[i].detail,
				     sizeof(out->problems[i].detail));
		text_escape_in_place(out->problems[i].advice,
				     sizeof(out->problems[i].advice));
	}
}

char *health_text(const struct health *health)
{
	struct text_stream stream;
	FILE *f = text_open(&stream);

	if (health->n == 0) {
		(void)fputs("ok\n", f);
	}
	for (unsigned i = 0; i < health->n; i++) {
		const struct problem *p = &health->problems[i];

		(void)fprintf(f, "%s: %s%s%s\n", problem_keyword(p->kind),
			      p->detail, p->advice[0] == '\0' ? "" : "; ",
			      p->advice);
	}
	return text_close(&stream);
}

unsigned health_keywords(const struct health *health,
			 enum problem_impact impact,
			 const char *out[HEALTH_PROBLEMS_MAX])
{
	unsigned n = 0;

	for (unsigned i = 0; i < health->n; i++) {
		const enum problem_kind kind = health->problems[i].kind;
		const char *keyword = problem_keyword(kind);

		if (problem_impact(kind) >= impact &&
		    (n == 0 || strcmp(out[n - 1], keyword) != 0)) {
			out[n++] = keyword;
		}
	}
	return n;
}
