/* Derives the scope of a revert from .ctl/log; see scope.h. */
#include "fs/huffctl/plan/scope.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include <utlist.h>

#include "fs/huffctl/client/below.h"
#include "fs/huffctl/client/control.h"
#include "fs/huffctl/client/log_line.h"
#include "fs/huffctl/client/path.h"
#include "fs/huffctl/plan/source.h"
#include "store/base/check.h"
#include "store/format/command.h"

enum { DEPTH_MAX = 32 }; /* count_names() leaves deeper directories out. */

struct scope {
	UT_hash_handle hh;
	struct scope *parent;
	struct scope *entries; /* In byte order, like a listing. */
	struct scope *prev;
	struct scope *next;
	bool is_file;  /* An event says that this is no directory. */
	bool is_whole; /* It was created or removed, so all entries differ. */
	char path[];
};

static struct scope *find(struct scope *all, const char *path, size_t len)
{
	struct scope *found;

	HASH_FIND(hh, all, path, len, found);
	return found;
}

/* Finds or adds the first `len` bytes of a path, and its parents. */
static struct scope *add(struct source *source, const char *path, size_t len)
{
	const char *slash = memrchr(path, '/', len);
	struct scope *s = find(source->scope, path, len);

	if (s != NULL) {
		return s;
	}
	s = check_calloc(1, sizeof(*s) + len + 1);
	memcpy(s->path, path, len);
	if (len > 0) {
		s->parent = add(source, path,
				slash != NULL ? (size_t)(slash - path) : 0);
	}
	HASH_ADD_KEYPTR(hh, source->scope, s->path, len, s);
	return s;
}

/* Counts the names below a directory, and stops at `limit`. */
static int64_t count_names(int parent, const char *path, int64_t limit,
			   int depth)
{
	const int fd = path_open_below(parent, path, O_RDONLY | O_DIRECTORY);
	DIR *dir = fdopendir(fd);
	const struct dirent *entry;
	int64_t n = 0;

	if (dir == NULL) {
		return 0;
	}
	while (n < limit && (entry = readdir(dir)) != NULL) {
		const char *name = entry->d_name;

		if (command_is_name(name, strlen(name))) {
			n++;
			if (entry->d_type == DT_DIR && depth < DEPTH_MAX) {
				n += count_names(fd, name, limit - n,
						 depth + 1);
			}
		}
	}
	(void)closedir(dir);
	return n;
}

/*
 * Returns true if paths below a directory have changed without their own
 * events. The directory is "modified" if such a path is too long. If it is
 * exchanged with a file, it is "created" by the last of three events.
 */
static bool hides_entries(const struct log_line *line)
{
	const enum event_op op = line->watch.event.op;

	return line->type == 'd' &&
	       (op == EVENT_MOVED_TO || op == EVENT_MODIFY ||
		(op == EVENT_CREATE && line->last == line->first + 2));
}

/* Returns false unless the events tell which paths have changed. */
static bool add_events(struct source *source, FILE *log, uint64_t revision)
{
	static struct log_line line;
	const struct event *event = &line.watch.event;

	while (revision > source->tree && log_line_read(log, &line) > 0 &&
	       event->revision >= revision) {
		const bool is_root = strcmp(event->path, ".") == 0;
		struct scope *s =
			add(source, event->path, is_root ? 0 : event->path_len);

		s->is_file |= line.type != 'd';
		s->is_whole |= event->op != EVENT_ATTRIB;
		if (hides_entries(&line)) {
			return false;
		}
		revision = event->revision - 1;
	}
	return revision <= source->tree;
}

static bool may_have_links(const char *name)
{
	struct stat st;

	if (lstat(name, &st) != 0) {
		return errno != ENOENT;
	}
	return !S_ISDIR(st.st_mode) && st.st_nlink > 1;
}

static int by_path(const struct scope *a, const struct scope *b)
{
	return strcmp(a->path, b->path);
}

/*
 * Lists each path in its parent. Returns false if a file has or had hard links.
 * Events name a file by its oldest link, even if that is outside PATH.
 */
static bool link_entries(struct source *source, struct cursor *present)
{
	HASH_SORT(source->scope, by_path);
	for (struct scope *s = source->scope; s != NULL; s = s->hh.next) {
		if (s->is_file &&
		    (may_have_links(
			     source_enter(source, source->tree, s->path)) ||
		     (path_is_within(s->path, source->dir) &&
		      may_have_links(cursor_enter(present, s->path))))) {
			return false;
		}
		if (s->parent != NULL) {
			DL_APPEND(s->parent->entries, s);
		}
	}
	return true;
}

static bool build(struct source *source)
{
	static struct cursor present;
	char stale[PATH_MAX + sizeof("/.stale")];
	const int64_t revision = control_revision(source->mount);
	const int64_t events_n = revision - (int64_t)source->tree;
	const char *top = source->dir[0] != '\0' ? source->dir : ".";
	bool is_known;
	FILE *log;

	(void)snprintf(stale, sizeof(stale), "%s/.stale", source->mount);
	if (revision < 0 || cursor_open(&present, stale) != 0 ||
	    count_names(present.root, top, events_n + 1, 0) <= events_n) {
		return false;
	}
	log = fdopen(control_open(source->mount, ".ctl/log", O_RDONLY), "r");
	if (log == NULL) {
		return false;
	}
	(void)add(source, source->dir, strlen(source->dir));
	is_known = add_events(source, log, (uint64_t)revision);
	(void)fclose(log);
	return is_known && link_entries(source, &present);
}

void scope_find(struct source *source)
{
	if (!build(source)) {
		source->scope = NULL;
	}
}

bool scope_omits(const struct source *source, const char *path)
{
	return source->scope != NULL && path_is_within(path, source->dir) &&
	       find(source->scope, path, strlen(path)) == NULL;
}

struct entries scope_entries(const struct source *source, const char *path)
{
	const struct scope *s = find(source->scope, path, strlen(path));

	if (s == NULL || s->is_whole || !path_is_within(path, source->dir)) {
		return (struct entries){0};
	}
	return (struct entries){.is_partial = true, .next = s->entries};
}

const char *entries_next(struct entries *entries)
{
	const struct scope *s = entries->next;
	const struct dirent *entry;

	errno = 0;
	if (s != NULL) {
		entries->next = s->next;
		return basename(s->path);
	}
	entry = entries->is_partial ? NULL : readdir(entries->dir);
	return entry != NULL ? entry->d_name : NULL;
}
