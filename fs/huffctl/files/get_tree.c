/*
 * The command get --recursive. An attempt reads .revision, which is its only
 * read barrier. Root then gets the whole tree from .ctl/tree.
 *
 * Other users walk .stale by descriptors, so that the kernel checks their
 * permissions. The result is the tree of that revision if no file or directory
 * turns out to be newer:
 *
 *   1. Each change of a file, and each new name, gives it a newer revision.
 *      So a file that is not newer after it was read had that name and value.
 *   2. Each change of its entries gives a directory a newer revision. So a
 *      directory that is not newer after it was listed had those entries.
 *   3. The parents of DIRECTORY may be busy. A step of the path is right if
 *      either of its two directories is not newer afterwards, by rule 1 or 2.
 *
 * If a check fails, the attempt ends with -ESTALE. The next one walks
 * .ctl/frozen/now, which cannot change, but is slower and needs the history.
 */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "fs/huffctl/client/below.h"
#include "fs/huffctl/client/control.h"
#include "fs/huffctl/client/path.h"
#include "fs/huffctl/client/spool.h"
#include "fs/huffctl/client/tree.h"
#include "fs/huffctl/files/get.h"
#include "fs/huffctl/files/oom_victim.h"
#include "fs/huffctl/files/small_files.h"
#include "fs/huffctl/output.h"
#include "store/base/check.h"
#include "store/base/text.h"
#include "store/base/thread.h"

enum {
	/*
	 * Make at least this many attempts, because one attempt on a large tree
	 * can outlast GET_RETRY_MS.
	 */
	ATTEMPTS_MIN = 3,
	RESULT_MAX = 1024 * 1024 * 1024,
};

/* One file in the spool. Its path and its value follow the struct. */
struct entry {
	int64_t revision;
	uint32_t path_len;
	uint32_t value_len;
	uint32_t type; /* As in struct dirent. */
};

struct result {
	int64_t revision;
	int barrier_rv;      /* The error of reading .revision, or 0. */
	char path[PATH_MAX]; /* Where the walk is, or where it has failed. */
};

struct walk {
	struct result *result;
	const char *top; /* The path of DIRECTORY; "" for the root. */
	FILE *entries;
	size_t entries_len;
	char *value; /* GET_VALUE_MAX + 1 bytes. */
	struct small_files *small;
	/*
	 * By depth, the last state of the parents that this user can search but
	 * not read.
	 */
	struct stat *unreadable;
};

/* ---- In the child process ---------------------------------------------- */

/* Returns the revision, or -ESTALE if it is newer than the result's. */
static int64_t check_revision(const struct walk *w, int fd)
{
	const int64_t revision = get_revision_of(fd);

	return revision > w->result->revision || revision == -ENOENT ? -ESTALE
								     : revision;
}

static int add_entry(struct walk *w, struct entry entry, const char *value)
{
	entry.path_len = (uint32_t)strlen(w->result->path);
	w->entries_len += sizeof(entry) + entry.path_len + entry.value_len;
	if (w->entries_len > RESULT_MAX) {
		return -E2BIG;
	}
	oom_victim_note_size(w->entries_len);
	(void)fwrite(&entry, sizeof(entry), 1, w->entries);
	(void)fwrite(w->result->path, 1, entry.path_len, w->entries);
	(void)fwrite(value, 1, entry.value_len, w->entries);
	return ferror(w->entries) ? -errno : 0;
}

static int add_file(struct walk *w, int fd)
{
	size_t len = 0;
	ssize_t n;
	int64_t revision;

	/*
	 * Read until the result is 0. A short read need not mean the end of the
	 * file, because one of its later requests may have failed.
	 */
	do {
		n = read(fd, w->value + len,
			 MIN(len + SMALL_FILE_BYTES, GET_VALUE_MAX + 1 - len));
		if (n < 0) {
			return -errno;
		}
		len += (size_t)n;
	} while (n > 0 && len <= GET_VALUE_MAX);
	revision = check_revision(w, fd);
	if (revision < 0 || len > GET_VALUE_MAX) {
		return revision < 0 ? (int)revision : -EMSGSIZE;
	}
	return add_entry(w,
			 (struct entry){.revision = revision,
					.value_len = (uint32_t)len,
					.type = DT_REG},
			 w->value);
}

static int is_wanted(const struct dirent *d)
{
	return strcmp(d->d_name, ".") != 0 && strcmp(d->d_name, "..") != 0 &&
	       !(d->d_type == DT_REG && path_is_temporary(d->d_name));
}

static int add_directory(struct walk *w, int dir);

/* `small` is NULL unless small_files_read() has tried the file. */
/* NOLINTNEXTLINE(misc-no-recursion): PATH_MAX limits the depth. */
static int add_child(struct walk *w, int dir, const struct dirent *d,
		     const struct small_file *small)
{
	char *path = w->result->path;
	const size_t len = strlen(path);
	int rv;

	if (len + 1 + strlen(d->d_name) >= PATH_MAX) {
		return -ENAMETOOLONG;
	}
	(void)stpcpy(stpcpy(path + len, len > 0 ? "/" : ""), d->d_name);
	if (small != NULL && small->revision > w->result->revision) {
		rv = -ESTALE;
	} else if (small != NULL && small->revision >= 0) {
		rv = add_entry(w,
			       (struct entry){.revision = small->revision,
					      .value_len = small->len,
					      .type = DT_REG},
			       small->value);
	} else if (d->d_type == DT_REG || d->d_type == DT_DIR) {
		const int fd = openat(dir, d->d_name,
				      O_RDONLY | O_NOFOLLOW | O_NONBLOCK);

		if (fd < 0) {
			return -errno;
		}
		rv = d->d_type == DT_REG ? add_file(w, fd)
					 : add_directory(w, fd);
		(void)close(fd);
	} else {
		rv = add_entry(w, (struct entry){.type = d->d_type}, "");
	}
	if (rv == 0) {
		path[len] = '\0';
	}
	return rv;
}

/* NOLINTNEXTLINE(misc-no-recursion) */
static int add_directory(struct walk *w, int dir)
{
	struct dirent **list = NULL;
	const int n = scandirat(dir, ".", &list, is_wanted, NULL);
	int rv = n < 0 ? -errno : (int)MIN(check_revision(w, dir), 0);

	for (int i = 0; i < n && rv == 0;) {
		const int files =
			small_files_read(w->small, dir, list + i, n - i);

		if (files == 0) {
			rv = add_child(w, dir, list[i++], NULL);
		}
		for (int k = 0; k < files && rv == 0; k++) {
			rv = add_child(w, dir, list[i++], &w->small->at[k]);
		}
	}
	for (int i = 0; i < n; i++) {
		free(list[i]);
	}
	free(list);
	/* If the directory has changed, that may explain the error: retry. */
	return rv != 0 && check_revision(w, dir) == -ESTALE ? -ESTALE : rv;
}

static int open_parent(int dir, const char *name)
{
	int fd = openat(dir, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW);

	if (fd < 0 && errno == EACCES) {
		fd = openat(dir, name, O_PATH | O_DIRECTORY | O_NOFOLLOW);
	}
	return fd < 0 ? -errno : fd;
}

/*
 * Returns true if the directory has not changed. Only a user who may read it
 * can get its revision. For other users, its ctime must equal the one that an
 * earlier attempt has stored in `earlier`.
 */
static bool is_unchanged(const struct walk *w, int dir,
			 const struct stat *earlier, struct stat *now)
{
	const int64_t revision = check_revision(w, dir);

	if (revision >= 0 || revision == -ESTALE) {
		return revision >= 0;
	}
	return fstat(dir, now) == 0 && now->st_ino == earlier->st_ino &&
	       now->st_ctim.tv_sec == earlier->st_ctim.tv_sec &&
	       now->st_ctim.tv_nsec == earlier->st_ctim.tv_nsec;
}

/* Opens the directory that had `path` at the revision (rule 3 above). */
static int open_directory(struct walk *w, int root, const char *path)
{
	char names[PATH_MAX];
	char *rest = names;
	bool is_proven = true;
	int dir = dup(root);

	if (dir < 0) {
		return -errno;
	}
	(void)snprintf(names, sizeof(names), "%s", path);
	for (struct stat *seen = w->unreadable; dir >= 0 && rest != NULL;
	     seen++) {
		const int child = open_parent(dir, strsep(&rest, "/"));
		const struct stat earlier = seen[0];
		struct stat unused;

		if (!is_unchanged(w, dir, &earlier, &seen[0]) &&
		    (child < 0 || !is_unchanged(w, child, &seen[1], &unused))) {
			is_proven = false;
		}
		(void)close(dir);
		dir = child;
	}
	if (!is_proven && dir >= 0) {
		(void)close(dir);
	}
	return is_proven ? dir : -ESTALE;
}

/* Discards the entries of an earlier attempt. */
static int begin_entries(struct walk *w)
{
	(void)stpcpy(w->result->path, w->top);
	clearerr(w->entries);
	w->entries_len = 0;
	return fseek(w->entries, 0, SEEK_SET) == 0 ? 0 : -errno;
}

static int end_entries(struct walk *w)
{
	if (fflush(w->entries) != 0 ||
	    ftruncate(fileno(w->entries), (off_t)w->entries_len) != 0) {
		return -errno;
	}
	return 0;
}

/* Walks `dir`, the result of opening w->top, into the spool, and closes it. */
static int attempt(struct walk *w, int dir)
{
	int rv = begin_entries(w);

	if (dir < 0) {
		return dir;
	}
	if (rv == 0) {
		rv = add_directory(w, dir);
	}
	(void)close(dir);
	return rv != 0 ? rv : end_entries(w);
}

static int add_record(struct walk *w, struct tree_stream *tree)
{
	const struct tree_record *r = &tree->record;
	const char *below = tree->path + strlen(w->top[0] == '\0' ? "./" : ".");
	const size_t len = S_ISREG(r->mode) ? r->size : 0;
	int rv;

	if (r->path_len == 0) {
		return S_ISDIR(r->mode) ? 0 : -ENOTDIR;
	}
	if (S_ISREG(r->mode) && path_is_temporary(basename(tree->path))) {
		return 0;
	}
	if (strlen(w->top) + strlen(below) >= PATH_MAX) {
		return -ENAMETOOLONG;
	}
	if (S_ISDIR(r->mode)) {
		return 0;
	}
	(void)stpcpy(stpcpy(w->result->path, w->top), below);
	rv = len > GET_VALUE_MAX ? -EMSGSIZE
				 : tree_read_value(tree, w->value, len);
	if (rv != 0) {
		return rv;
	}
	return add_entry(w,
			 (struct entry){.revision = (int64_t)r->revision,
					.value_len = (uint32_t)len,
					.type = IFTODT(r->mode)},
			 w->value);
}

/* Errors: -EOPNOTSUPP if the caller must walk. */
static int attempt_bulk(struct walk *w, const struct mount_call *call)
{
	struct tree_stream *tree;
	int rv;

	/* A sandbox may hide the file. */
	if (geteuid() != 0 || tree_open(&tree, call->mount) != 0) {
		return -EOPNOTSUPP;
	}
	rv = begin_entries(w);
	if (rv == 0) {
		rv = tree_request(tree, 0, GET_VALUE_MAX, call->file);
	}
	while (rv == 0 && (rv = tree_next(tree)) > 0) {
		rv = add_record(w, tree);
	}
	if (rv == 0) {
		w->result->revision = (int64_t)tree->record.revision;
		rv = end_entries(w);
	}
	if (rv != -EMSGSIZE) { /* No other error concerns one file. */
		(void)stpcpy(w->result->path, w->top);
	}
	tree_close(tree);
	return rv == -ENOTTY ? -EOPNOTSUPP : rv; /* Another file covers it. */
}

static int attempt_frozen(struct walk *w, const struct mount_call *call)
{
	const int root = control_open(call->mount, ".ctl/frozen/now",
				      O_PATH | O_DIRECTORY);
	char text[sizeof("9223372036854775807")] = "";
	int dir;
	int rv;

	if (root < 0) { /* The history is off. */
		return -ESTALE;
	}
	dir = path_open_below(root, call->file, O_RDONLY | O_DIRECTORY);
	(void)close(root);
	if (dir >= 0 && fgetxattr(dir, "user.huffleraft.tree", text,
				  sizeof(text) - 1) < 0) {
		(void)close(dir);
		return -ESTALE;
	}
	w->result->revision = strtoll(text, NULL, 10);
	rv = attempt(w, dir);
	return rv == -EFBIG ? -ESTALE : rv; /* Pruning has dropped a value. */
}

static int repeat_attempts(struct walk *w, const struct mount_call *call)
{
	const uint64_t end_ms = clock_ms() + GET_RETRY_MS;
	char stale[PATH_MAX + sizeof("/.stale")];
	int root = -1; /* The child's exit closes it. */
	int rv = -ESTALE;

	(void)snprintf(stale, sizeof(stale), "%s/.stale", call->mount);
	for (unsigned n = 0;
	     rv == -ESTALE && (n < ATTEMPTS_MIN || clock_ms() < end_ms); n++) {
		w->result->revision = control_revision(call->mount);
		if (w->result->revision < 0) {
			w->result->barrier_rv = (int)w->result->revision;
			return w->result->barrier_rv;
		}
		if (root < 0) {
			root = open_parent(AT_FDCWD, stale);
		}
		if (root < 0) {
			/* Without .stale, the node was unmounted just now. */
			return root == -ENOENT ? -ENOTCONN : root;
		}
		if (get_is_covered(root)) {
			return -EXDEV;
		}
		rv = attempt_bulk(w, call);
		if (rv != -EOPNOTSUPP) {
			continue;
		}
		rv = attempt(w, open_directory(w, root, call->file));
		if (rv == -ESTALE) {
			rv = attempt_frozen(w, call);
		}
	}
	return rv;
}

static int64_t run_walk(struct mount_call *call)
{
	const struct spool *spool = call->ctx;
	struct walk w = {.result = call->out,
			 .top = strcmp(call->file, ".") == 0 ? "" : call->file,
			 .entries = fdopen(spool->fd, "w")};
	struct rlimit files;
	int rv;

	if (w.entries == NULL) {
		return -errno;
	}
	/* Raise the limit: each level of the tree takes a descriptor. */
	if (getrlimit(RLIMIT_NOFILE, &files) == 0) {
		files.rlim_cur = files.rlim_max;
		(void)setrlimit(RLIMIT_NOFILE, &files);
	}
	w.value = check_malloc(GET_VALUE_MAX + 1);
	w.small = check_malloc(sizeof(*w.small));
	w.unreadable =
		check_calloc(strlen(call->file) + 1, sizeof(struct stat));
	rv = repeat_attempts(&w, call);
	free(w.unreadable);
	free(w.small);
	free(w.value);
	(void)fclose(w.entries); /* end_entries() has flushed it. */
	return rv;
}

/* ---- In huffctl -------------------------------------------------------- */

static void print_escaped(const char *text, size_t len, char end)
{
	const size_t size = TEXT_ESCAPE_LEN * len + 1;
	char *escaped = check_malloc(size);
	const size_t n = text_escape(escaped, size, text, len, TEXT_NAME);

	escaped[n] = end;
	(void)fwrite(escaped, 1, n + 1, stdout);
	free(escaped);
}

static void print_object(const struct entry *e, const char *path)
{
	json_t *json = json_object();

	output_add_bytes(json, "path", path, e->path_len);
	if (e->type == DT_REG) {
		CHECK(json_object_set_new(json, "revision",
					  json_integer(e->revision)) == 0);
		output_add_bytes(json, "value", path + e->path_len,
				 e->value_len);
	}
	output_json_part(json, 0);
	json_decref(json);
}

/* The paths of the spool's entries, sorted by their bytes. */
struct index {
	struct index_path {
		const char *bytes;
		size_t len;
	} *paths;
	size_t n;
};

static int compare_paths(const void *one, const void *other)
{
	const struct index_path *a = one;
	const struct index_path *b = other;
	const int order = memcmp(a->bytes, b->bytes, MIN(a->len, b->len));

	return order != 0 ? order : (int)a->len - (int)b->len;
}

static struct index sort_entries(const struct spool *spool)
{
	struct index index = {0};
	size_t size = 0;
	struct entry e;

	for (uint64_t at = 0; at < spool->len;
	     at += sizeof(e) + e.path_len + e.value_len) {
		memcpy(&e, spool->data + at, sizeof(e));
		check_grow((void **)&index.paths, index.n, &size,
			   sizeof(*index.paths));
		index.paths[index.n++] = (struct index_path){
			spool->data + at + sizeof(e), e.path_len};
	}
	if (index.n > 1) {
		qsort(index.paths, index.n, sizeof(*index.paths),
		      compare_paths);
	}
	return index;
}

/* Prints either the keys or the other entries. Returns the number omitted. */
static size_t print_entries(const struct index *index, bool json, bool keys)
{
	const char *separator = "";
	size_t left = 0;
	struct entry e;

	for (size_t i = 0; i < index->n; i++) {
		const char *path = index->paths[i].bytes;

		memcpy(&e, path - sizeof(e), sizeof(e));
		if ((e.type == DT_REG) != keys) {
			left++;
		} else if (json) {
			(void)fputs(separator, stdout);
			print_object(&e, path);
			separator = ",";
		} else if (keys) {
			print_escaped(path, e.path_len, '\t');
			print_escaped(path + e.path_len, e.value_len, '\n');
		} else {
			output_note("huffctl: skipped \"%.*s\": %s",
				    (int)e.path_len, path,
				    e.type == DT_LNK ? "a symbolic link"
						     : "not a regular file");
		}
	}
	return left;
}

static void print_json(const struct index *index, const char *path,
		       int64_t revision)
{
	json_t *head = json_pack("{s:I}", "revision", (json_int_t)revision);

	output_add_bytes(head, "path", path, strlen(path));
	(void)putchar('{');
	output_json_part(head, JSON_EMBED);
	json_decref(head);
	(void)fputs(",\"files\":[", stdout);
	if (print_entries(index, true, true) > 0) {
		(void)fputs("],\"skipped\":[", stdout);
		(void)print_entries(index, true, false);
	}
	(void)puts("]}");
}

void get_tree(const struct arguments *args)
{
	struct result result = {0};
	struct spool spool;
	struct index index;
	struct mount_call call = {.mount = args->mount,
				  .file = args->path,
				  .run = run_walk,
				  .ctx = &spool,
				  .out = &result,
				  .out_size = sizeof(result),
				  .timeout_ms = GET_TIMEOUT_MS};
	int rv;

	get_check(args->path, spool_open(&spool));
	rv = get_call(&call, &result.barrier_rv);
	if (rv == -ENOTDIR) {
		output_die(
			ERR_EXIT_FAILURE,
			"\"%s\": not a directory; symbolic links are not followed",
			args->path);
	}
	if (rv == -ENAMETOOLONG) {
		output_die(ERR_EXIT_FAILURE,
			   "\"%s\": a name or a path in it is too long",
			   args->path);
	}
	get_check(result.path[0] == '\0' || rv == -ESTALE || rv == -E2BIG
			  ? args->path
			  : result.path,
		  rv);
	get_check(args->path, spool_map(&spool));
	index = sort_entries(&spool);
	if (args->json) {
		print_json(&index, args->path, result.revision);
	} else {
		get_note_revision(args, result.revision);
		(void)print_entries(&index, false, false);
		(void)print_entries(&index, false, true);
	}
	free(index.paths);
}
