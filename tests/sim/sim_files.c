/*
 * The files of the machines, but for log and vote: what a crash leaves of them.
 *
 * They are real files, each machine's below its own directory. The calls that
 * change them are in sim_calls.c.
 *
 *   data   what was written to a file and not synced may be lost from some
 *          byte on
 *   names  what was made, linked, renamed or removed in a directory that was
 *          not synced since may be undone: in each directory the last so many
 *          of its changes, whatever became of those in others
 *
 * sim_files_freeze() makes the image of that moment beside the directory: what
 * the node does to its files from then on is done to the doomed ones, and
 * sim_files_restore() puts the image in their place. So a crash may come at
 * any change of a file, deep in some call: see sim_files_arm().
 *
 * Not modelled: writes into the middle of a file (nobody does that), blocks
 * that come out as zeros or as of before, bits that flip.
 *
 * Thread: see sim.c.
 */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <utlist.h>
#include <xxhash.h>

#include "store/base/check.h"
#include "tests/lib/fixtures/tempdir.h"
#include "tests/sim/sim_files_i.h"

/* Older ones are durable: the kernel got to them. */
enum { OPS_MAX = 256 };

struct writer files_writers[FILES_FDS_MAX];
static char root[SIM_DIR_MAX]; /* "": nothing is followed. */
static size_t root_len;
static struct files all[SIM_HOSTS_MAX];
static uint64_t saved_n;

/* ---- Paths -------------------------------------------------------------- */

struct files *files_of(const struct sim_host *host)
{
	return &all[host->number];
}

struct sim_host *files_find(const char *path, const char **in)
{
	unsigned number;

	if (root_len == 0 || strncmp(path, root, root_len) != 0 ||
	    path[root_len] != '/' || path[root_len + 1] < '0') {
		return NULL;
	}
	number = (unsigned)(path[root_len + 1] - '0');
	path += root_len + 2;
	if (number >= SIM_HOSTS_MAX || (path[0] != '/' && path[0] != '\0') ||
	    all[number].frozen) {
		return NULL;
	}
	*in = path[0] == '/' ? path + 1 : path;
	return &sim.hosts[number];
}

const char *files_base(const char *in)
{
	const char *slash = strrchr(in, '/');

	return slash == NULL ? in : slash + 1;
}

/* What holds nothing that anybody needs. */
static bool is_ignored(const char *in)
{
	const char *name = files_base(in);

	return name[0] == '\0' || strcmp(name, "LOCK") == 0;
}

/* As files_find(), of what is followed. */
struct sim_host *files_followed(const char *path, const char **in)
{
	struct sim_host *host = files_find(path, in);

	return host == NULL || is_ignored(*in) ? NULL : host;
}

/* Where it is. */
static void split_dir(const char *in, char out[FILES_NAME_SIZE])
{
	size_t len = (size_t)(files_base(in) - in);

	CHECK(len < FILES_NAME_SIZE);
	memcpy(out, in, len);
	out[len == 0 ? 0 : len - 1] = '\0';
}

static void saved_path(const struct sim_host *host, uint64_t number,
		       char out[SIM_PATH_MAX])
{
	(void)snprintf(out, SIM_PATH_MAX, "%s.saved/%llu", host->dir,
		       (unsigned long long)number);
}

/* ---- What was not synced ------------------------------------------------ */

static struct unsynced *find_unsynced(const struct files *files, ino_t ino)
{
	struct unsynced *u;

	LL_FOREACH(files->unsynced, u)
	{
		if (u->ino == ino) {
			return u;
		}
	}
	return NULL;
}

void files_written(struct files *files, ino_t ino, uint64_t synced)
{
	struct unsynced *u;

	if (find_unsynced(files, ino) == NULL) {
		u = check_calloc(1, sizeof(*u));
		u->ino = ino;
		u->synced = synced;
		LL_PREPEND(files->unsynced, u);
	}
}

void files_synced(struct files *files, ino_t ino)
{
	struct unsynced *u = find_unsynced(files, ino);

	if (u != NULL) {
		LL_DELETE(files->unsynced, u);
		free(u);
	}
}

static void drop_op(const struct sim_host *host, struct op *op)
{
	struct files *files = files_of(host);
	char path[SIM_PATH_MAX];

	if (op->saved != 0) {
		saved_path(host, op->saved, path);
		(void)syscall(SYS_unlink, path);
	}
	DL_DELETE(files->ops, op);
	files->ops_n--;
	free(op);
}

struct op *files_add_op(const struct sim_host *host, enum op_kind kind,
			const char *in)
{
	struct files *files = files_of(host);
	struct op *op;

	if (files->ops_n == OPS_MAX) {
		drop_op(host, files->ops);
	}
	op = check_calloc(1, sizeof(*op));
	op->kind = kind;
	split_dir(in, op->dir);
	CHECK(strlen(files_base(in)) < FILES_NAME_SIZE);
	(void)snprintf(op->name, sizeof(op->name), "%s", files_base(in));
	DL_APPEND(files->ops, op);
	files->ops_n++;
	return op;
}

void files_dir_synced(const struct sim_host *host, const char *dir)
{
	struct op *op;
	struct op *next;

	DL_FOREACH_SAFE (files_of(host)->ops, op, next) {
		if (strcmp(op->dir, dir) == 0) {
			drop_op(host, op);
		}
	}
}

uint64_t files_save(const struct sim_host *host, const char *path, bool move)
{
	char to[SIM_PATH_MAX];

	saved_path(host, ++saved_n, to);
	CHECK(syscall(move ? SYS_rename : SYS_link, path, to) == 0);
	return saved_n;
}

/* ---- The image of a crash ----------------------------------------------- */

static uint64_t decide(const struct files *files, const char *about,
		       uint64_t below)
{
	CHECK(below > 0);
	return XXH3_64bits_withSeed(about, strlen(about), files->nonce) % below;
}

static bool is_open(const struct sim_host *host, ino_t ino)
{
	unsigned i;

	for (i = 0; i < FILES_FDS_MAX; i++) {
		if (files_writers[i].host == host &&
		    files_writers[i].ino == ino) {
			return true;
		}
	}
	return false;
}

/* The whole file, or as much as the crash leaves of it. */
static void put_file(const struct sim_host *host, const char *from,
		     const char *to)
{
	const struct files *files = files_of(host);
	const struct unsynced *u;
	struct stat st;
	uint64_t size;
	ssize_t n;
	int in;
	int out;

	CHECK(lstat(from, &st) == 0);
	u = find_unsynced(files, st.st_ino);
	if (u == NULL && !is_open(host, st.st_ino)) {
		CHECK(syscall(SYS_link, from, to) == 0);
		return;
	}
	size = (uint64_t)st.st_size;
	if (u != NULL && u->synced < size) {
		/* The name of the root is another one each time. */
		uint64_t kept =
			decide(files, from + root_len, 3 * (size - u->synced));

		size = kept < size - u->synced ? u->synced + kept
		       : kept % 2 == 0         ? u->synced
					       : size;
	}
	in = (int)syscall(SYS_openat, AT_FDCWD, from, O_RDONLY | O_CLOEXEC);
	out = (int)syscall(SYS_openat, AT_FDCWD, to,
			   O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	CHECK(in >= 0 && out >= 0);
	while (size > 0 && (n = sendfile(out, in, NULL, size)) > 0) {
		size -= (uint64_t)n;
	}
	CHECK(size == 0);
	(void)syscall(SYS_close, in);
	(void)syscall(SYS_close, out);
}

static void put_dir(const struct sim_host *host, const char *from,
		    const char *to)
{
	DIR *dir = opendir(from);
	const struct dirent *entry;
	char from_path[SIM_PATH_MAX];
	char to_path[SIM_PATH_MAX];

	CHECK(mkdir(to, 0700) == 0);
	while (dir != NULL && (entry = readdir(dir)) != NULL) {
		if (strcmp(entry->d_name, ".") == 0 ||
		    strcmp(entry->d_name, "..") == 0) {
			continue;
		}
		CHECK(snprintf(from_path, SIM_PATH_MAX, "%s/%s", from,
			       entry->d_name) < SIM_PATH_MAX &&
		      snprintf(to_path, SIM_PATH_MAX, "%s/%s", to,
			       entry->d_name) < SIM_PATH_MAX);
		if (entry->d_type == DT_DIR) {
			put_dir(host, from_path, to_path);
		} else {
			put_file(host, from_path, to_path);
		}
	}
	if (dir != NULL) {
		(void)closedir(dir);
	}
}

static void image_path(const struct sim_host *host, const struct op *op,
		       const char *name, char out[SIM_PATH_MAX])
{
	CHECK(snprintf(out, SIM_PATH_MAX, "%s.image/%s%s%s", host->dir, op->dir,
		       op->dir[0] == '\0' ? "" : "/", name) < SIM_PATH_MAX);
}

void files_renamed(struct files *files, const struct op *renamed,
		   const char *from, const char *to)
{
	char prefix[2 * FILES_NAME_SIZE];
	char with[2 * FILES_NAME_SIZE];
	char old[FILES_NAME_SIZE];
	const char *slash = renamed->dir[0] == '\0' ? "" : "/";
	struct op *op;
	size_t len;

	(void)snprintf(prefix, sizeof(prefix), "%s%s%s", renamed->dir, slash,
		       from);
	(void)snprintf(with, sizeof(with), "%s%s%s", renamed->dir, slash, to);
	len = strlen(prefix);
	DL_FOREACH (files->ops, op) {
		if (op == renamed) {
			break;
		}
		if (strncmp(op->dir, prefix, len) != 0 ||
		    (op->dir[len] != '\0' && op->dir[len] != '/')) {
			continue;
		}
		memcpy(old, op->dir, sizeof(old));
		CHECK(snprintf(op->dir, sizeof(op->dir), "%s%s", with,
			       old + len) < (int)sizeof(op->dir));
	}
}

/* Puts back what was kept; there is nothing of that name, or no directory. */
static void put_saved(const struct sim_host *host, const struct op *op,
		      const char *to)
{
	char saved[SIM_PATH_MAX];
	char dir[SIM_PATH_MAX];
	struct stat st;

	image_path(host, op, "", dir);
	if (op->saved != 0 && stat(dir, &st) == 0 && lstat(to, &st) != 0) {
		saved_path(host, op->saved, saved);
		put_file(host, saved, to);
	}
}

/*
 * Undoes it in the image. That it cannot be is fine: the directory may be gone
 * with a change of the one above.
 */
static void undo(const struct sim_host *host, const struct op *op)
{
	char path[SIM_PATH_MAX];
	char new_path[SIM_PATH_MAX];
	struct stat st;

	image_path(host, op, op->name, path);
	switch (op->kind) {
	case OP_MAKE:
		(void)syscall(SYS_unlink, path);
		break;
	case OP_MAKE_DIR:
		if (lstat(path, &st) == 0) {
			tempdir_remove(path);
		}
		break;
	case OP_REMOVE:
		put_saved(host, op, path);
		break;
	case OP_REMOVE_DIR:
		(void)syscall(SYS_mkdir, path, 0700);
		break;
	case OP_RENAME:
		image_path(host, op, op->new_name, new_path);
		if (syscall(SYS_rename, new_path, path) == 0 && op->of_dir) {
			files_renamed(files_of(host), op, op->new_name,
				      op->name);
		}
		put_saved(host, op, new_path);
		break;
	}
}

/* How many changes of this directory there are, up to this one. */
static unsigned count_ops(const struct files *files, const char *dir,
			  const struct op *last)
{
	const struct op *op;
	unsigned n = 0;

	DL_FOREACH (files->ops, op) {
		n += strcmp(op->dir, dir) == 0 ? 1 : 0;
		if (op == last) {
			break;
		}
	}
	return n;
}

static void undo_some(const struct sim_host *host)
{
	const struct files *files = files_of(host);
	const struct op *first = files->ops;
	const struct op *op;
	char about[FILES_NAME_SIZE + 1];

	for (op = first == NULL ? NULL : first->prev; op != NULL;
	     op = op == first ? NULL : op->prev) {
		unsigned n = count_ops(files, op->dir, NULL);
		uint64_t kept;

		(void)snprintf(about, sizeof(about), "/%s", op->dir);
		/* As good as none, as good as all, or something between. */
		kept = decide(files, about, 3 * (uint64_t)n);
		kept = kept < n ? kept : kept % 2 == 0 ? 0 : n;
		if (count_ops(files, op->dir, op) > kept) {
			undo(host, op);
		}
	}
}

void sim_files_freeze(struct sim_host *host)
{
	struct files *files = files_of(host);
	char image[SIM_PATH_MAX];

	/* What it did before, in this step, others may have been told. */
	if (!host->dying && sim.stepped_cb != NULL) {
		sim.stepped_cb(host);
	}
	host->dying = true;
	if (!files->frozen) {
		files->frozen = true;
		files->nonce = sim_below(UINT64_MAX);
		(void)snprintf(image, sizeof(image), "%s.image", host->dir);
		put_dir(host, host->dir, image);
		undo_some(host);
	}
}

static void forget_all(struct sim_host *host)
{
	struct files *files = files_of(host);
	struct unsynced *u;
	struct op *op;
	struct op *after;
	unsigned i;

	DL_FOREACH_SAFE (files->ops, op, after) {
		drop_op(host, op);
	}
	while ((u = files->unsynced) != NULL) {
		files->unsynced = u->next;
		free(u);
	}
	for (i = 0; i < FILES_FDS_MAX; i++) {
		if (files_writers[i].host == host) {
			files_writers[i].host = NULL;
		}
	}
	files->changes_left = 0;
}

static void remove_dir(const char *path)
{
	struct stat st;

	if (stat(path, &st) == 0) {
		tempdir_remove(path);
	}
}

void sim_files_restore(struct sim_host *host)
{
	char image[SIM_PATH_MAX];

	(void)snprintf(image, sizeof(image), "%s.image", host->dir);
	CHECK(files_of(host)->frozen);
	remove_dir(host->dir);
	CHECK(syscall(SYS_rename, image, host->dir) == 0);
	forget_all(host);
	files_of(host)->frozen = false;
}

void sim_files_wipe(struct sim_host *host)
{
	files_of(host)->frozen = true; /* Nobody looks. */
	remove_dir(host->dir);
	forget_all(host);
	files_of(host)->frozen = false;
}

void sim_files_back_up(struct sim_host *host)
{
	char backup[SIM_PATH_MAX];

	(void)snprintf(backup, sizeof(backup), "%s.backup", host->dir);
	put_dir(host, host->dir, backup);
}

void sim_files_roll_back(struct sim_host *host)
{
	char backup[SIM_PATH_MAX];

	(void)snprintf(backup, sizeof(backup), "%s.backup", host->dir);
	sim_files_wipe(host);
	CHECK(syscall(SYS_rename, backup, host->dir) == 0);
}

void sim_files_arm(struct sim_host *host, unsigned changes)
{
	files_of(host)->changes_left = changes;
}

void sim_files_init(const char *dir)
{
	unsigned i;

	memset(all, 0, sizeof(all));
	for (i = 0; i < SIM_HOSTS_MAX; i++) {
		char saved[SIM_PATH_MAX];

		(void)snprintf(saved, sizeof(saved), "%s.saved",
			       sim.hosts[i].dir);
		CHECK(mkdir(saved, 0700) == 0);
	}
	root_len = strlen(dir);
	CHECK(root_len < sizeof(root));
	memcpy(root, dir, root_len + 1);
}

void sim_files_fini(void)
{
	unsigned i;

	for (i = 0; i < SIM_HOSTS_MAX; i++) {
		forget_all(&sim.hosts[i]);
	}
	root_len = 0;
}
