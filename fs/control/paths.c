/* Searches the tree for inodes; see paths.h. */
#include "fs/control/paths.h"

#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>

#include "store/base/check.h"

/* A directory that the search has seen. The root is the first. */
struct directory {
	uint64_t ino;
	size_t parent; /* Its index among the directories. */
	char *name;
	size_t path_len;
};

struct search {
	struct store *store;
	struct wanted_path *wanted;
	size_t wanted_n;
	size_t missing_n;
	size_t names_left;
	struct directory *dirs;
	size_t dirs_n;
	size_t dirs_size;
};

static bool is_over(const struct search *s)
{
	return s->missing_n == 0 || s->names_left == 0;
}

static void add_directory(struct search *s, struct directory dir)
{
	check_grow((void **)&s->dirs, s->dirs_n, &s->dirs_size, sizeof(dir));
	s->dirs[s->dirs_n++] = dir;
}

/* Builds the path of `name` in the directory `at`, from its end. */
static char *build_path(const struct search *s, size_t at, const char *name)
{
	char *path = check_calloc(s->dirs[at].path_len + strlen(name) + 2, 1);

	for (;;) {
		const struct directory *dir = &s->dirs[at];

		path[dir->path_len] = '/';
		(void)mempcpy(path + dir->path_len + 1, name, strlen(name));
		if (at == 0) {
			return path;
		}
		name = dir->name;
		at = dir->parent;
	}
}

static int compare_wanted(const void *key, const void *item)
{
	const uint64_t ino = *(const uint64_t *)key;
	const struct wanted_path *wanted = item;

	return (ino > wanted->ino) - (ino < wanted->ino);
}

static void visit(struct search *s, size_t at, const struct store_dirent *entry)
{
	const size_t path_len = s->dirs[at].path_len + 1 + entry->name_len;
	struct wanted_path *wanted =
		bsearch(&entry->ino, s->wanted, s->wanted_n, sizeof(*wanted),
			compare_wanted);

	s->names_left--;
	if (path_len >= PATH_MAX) {
		return;
	}
	if (wanted != NULL && wanted->path == NULL) {
		wanted->path = build_path(s, at, entry->name);
		s->missing_n--;
	}
	if (S_ISDIR(entry->type)) {
		add_directory(s, (struct directory){entry->ino, at,
						    check_strdup(entry->name),
						    path_len});
	}
}

static int search_directory(struct search *s, size_t at)
{
	struct store_dirent entry;
	struct store_dir *dir;
	int rv = store_dir_open(s->store, s->dirs[at].ino, &dir);

	if (rv != 0) {
		return rv == -ENOENT ? 0 : rv; /* It was removed meanwhile. */
	}
	while (!is_over(s) && (rv = store_dir_next(dir, &entry)) > 0) {
		visit(s, at, &entry);
	}
	store_dir_close(dir);
	return rv < 0 ? rv : 0;
}

int paths_find(struct store *store, struct wanted_path *wanted, size_t n,
	       size_t names_max)
{
	struct search s = {
		.store = store,
		.wanted = wanted,
		.wanted_n = n,
		.missing_n = n,
		.names_left = names_max,
	};
	int rv = 0;

	add_directory(&s, (struct directory){.ino = STORE_ROOT_INO});
	for (size_t at = 0; rv == 0 && at < s.dirs_n && !is_over(&s); at++) {
		rv = search_directory(&s, at);
	}
	for (size_t at = 0; at < s.dirs_n; at++) {
		free(s.dirs[at].name);
	}
	free(s.dirs);
	return rv;
}
