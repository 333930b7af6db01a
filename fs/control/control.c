/*
 * Maps the names and inode numbers of the control files to their contents.
 * An inode number is CONTROL_INO_MIN + ROWS_MAX * n + the index of the row.
 * n is 0, except for a member's directory and files; see member_number().
 * The numbers depend on no state, because the kernel keeps them when the daemon
 * is replaced.
 */
#include "fs/control/control.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cluster/net/address.h"
#include "store/base/check.h"
#include "store/format/reserved.h"

enum { ROWS_MAX = 64 };
enum { AS_LEARNER = 1, WITHOUT_PORT = 2, SPELLINGS = 4 };

bool control_is_reserved(uint64_t parent, const char *name)
{
	return parent == STORE_ROOT_INO && reserved_in_root(name, strlen(name));
}

void control_init(struct control *control, const struct control_file *files,
		  struct last_errors *last_errors)
{
	memset(control, 0, sizeof(*control));
	control->files = files;
	while (files[control->files_n].name != NULL) {
		control->files_n++;
	}
	CHECK(control->files_n <= ROWS_MAX);
	control->last_errors = last_errors;
}

void control_attach(struct control *control, struct node *node)
{
	control->node = node;
}

/* ---- Inode numbers ---------------------------------------------------- */

/* Adds the default port if it is missing. Copies anything invalid as it is. */
static void complete_address(const char *address, char out[ADDRESS_MAX])
{
	if (address_complete(address, ADDRESS_DEFAULT_PORT, out) != 0) {
		(void)snprintf(out, ADDRESS_MAX, "%s", address);
	}
}

/*
 * Returns n (see the top of this file) for a member's `name` in .join: the
 * FNV-1a hash of its address, and two bits for the spelling (with "learner@",
 * or without the port). Each spelling needs its own inode, because the kernel
 * allows a directory only one name.
 */
static uint64_t member_number(const char *name)
{
	const char *learner = control_learner_address(name);
	const char *address = learner != NULL ? learner : name;
	char complete[ADDRESS_MAX];
	uint32_t hash = 2166136261U;

	complete_address(address, complete);
	for (const char *c = complete; *c != '\0'; c++) {
		hash = (hash ^ (uint8_t)*c) * 16777619U;
	}
	return SPELLINGS * (1 + (uint64_t)hash) +
	       (learner != NULL ? AS_LEARNER : 0) +
	       (strcmp(address, complete) != 0 ? WITHOUT_PORT : 0);
}

static uint64_t member_ino(unsigned row, const char *name)
{
	return CONTROL_INO_MIN + ROWS_MAX * member_number(name) + row;
}

/*
 * Finds the member whose name in .join has this member_number(). A member is
 * listed under its address. The address without the default port finds it too,
 * and so does "learner@ADDRESS" if it is a learner.
 */
static bool find_member(struct control *control, uint64_t number,
			struct node_member *out)
{
	struct node_member members[NODE_MEMBERS_MAX];
	unsigned n = node_members(control->node, members);

	for (unsigned i = 0; i < n; i++) {
		if (member_number(members[i].address) / SPELLINGS ==
			    number / SPELLINGS &&
		    ((number & AS_LEARNER) == 0 || members[i].learner)) {
			*out = members[i];
			return true;
		}
	}
	return false;
}

static bool is_member_dir(const char *name)
{
	return name != NULL && strcmp(name, "*") == 0;
}

const struct control_file *control_file_of(const struct control *control,
					   uint64_t ino)
{
	const uint64_t n = (ino - CONTROL_INO_MIN) / ROWS_MAX;
	const struct control_file *file;
	bool of_member;

	if (ino < CONTROL_INO_MIN || n / SPELLINGS > 1ULL << 32 ||
	    ino % ROWS_MAX >= control->files_n) {
		return NULL;
	}
	file = &control->files[ino % ROWS_MAX];
	of_member = is_member_dir(file->name) || is_member_dir(file->dir);
	return of_member == (n > 0) ? file : NULL;
}

/* Like control_file_of(), but returns NULL if the file's member is gone. */
static const struct control_file *resolve(struct control *control, uint64_t ino,
					  struct node_member *member)
{
	const struct control_file *file = control_file_of(control, ino);
	const uint64_t n = (ino - CONTROL_INO_MIN) / ROWS_MAX;

	if (file == NULL || n == 0) {
		return file;
	}
	return find_member(control, n, member) ? file : NULL;
}

const char *control_learner_address(const char *name)
{
	static const char prefix[] = "learner@";

	return strncmp(name, prefix, strlen(prefix)) == 0
		       ? name + strlen(prefix)
		       : NULL;
}

/* Returns true if `file` is in `dir`, which is NULL for the root. */
static bool is_in(const struct control_file *file,
		  const struct control_file *dir)
{
	if (file->dir == NULL || dir == NULL) {
		return file->dir == NULL && dir == NULL;
	}
	return strcmp(file->dir, dir->name) == 0;
}

/* Returns the index of the row for `name` in `dir`, or files_n. */
static unsigned find_row(const struct control *control,
			 const struct control_file *dir, const char *name)
{
	unsigned i;

	for (i = 0; i < control->files_n; i++) {
		const struct control_file *file = &control->files[i];

		if (is_in(file, dir) && (is_member_dir(file->name) ||
					 strcmp(file->name, name) == 0)) {
			break;
		}
	}
	return i;
}

/* Returns the inode number of `row` in `parent`, for the same member if any. */
static uint64_t entry_ino(uint64_t parent, unsigned row)
{
	return parent == STORE_ROOT_INO ? CONTROL_INO_MIN + row
					: parent - parent % ROWS_MAX + row;
}

uint64_t control_find(struct control *control, uint64_t parent,
		      const char *name)
{
	struct node_member member;
	const struct control_file *dir = resolve(control, parent, &member);
	unsigned row;

	if (dir == NULL && !control_is_reserved(parent, name)) {
		return 0;
	}
	row = find_row(control, dir, name);
	if (is_member_dir(control->files[row].name)) {
		return find_member(control, member_number(name), &member)
			       ? member_ino(row, name)
			       : 0;
	}
	return row < control->files_n ? entry_ino(parent, row) : 0;
}

/* ---- Attributes ------------------------------------------------------- */

/*
 * A request does not show its caller's capabilities. So if root owns the file,
 * it gets only the others' rights, and the kernel asks for CAP_DAC_OVERRIDE.
 */
static uint32_t shown_mode(uint32_t mode)
{
	const uint32_t reserved = (~mode & S_IRWXO) << 6;

	return geteuid() == 0 ? mode & ~reserved : mode;
}

/* The daemon's user owns the files, so only that user and root can write. */
static void fill_attributes(uint64_t ino, const struct control_file *file,
			    struct inode *out)
{
	int64_t now_ns = clock_realtime_ns();

	*out = (struct inode){
		.ino = ino,
		.mode = shown_mode(file->mode),
		.uid = geteuid(),
		.gid = getegid(),
		.nlink = S_ISDIR(file->mode) ? 2 : 1,
		.size = file->size,
		.atime_ns = now_ns,
		.mtime_ns = now_ns,
		.ctime_ns = now_ns,
	};
}

int control_getattr(struct control *control, uint64_t ino, struct inode *out)
{
	struct node_member member;
	const struct control_file *file = resolve(control, ino, &member);

	if (file == NULL) {
		return -ENOENT;
	}
	fill_attributes(ino, file, out);
	return 0;
}

void control_member_getattr(struct control *control, uint64_t parent,
			    const char *address, struct inode *out)
{
	unsigned row =
		find_row(control, control_file_of(control, parent), address);

	fill_attributes(member_ino(row, address), &control->files[row], out);
}

/* ---- Contents --------------------------------------------------------- */

int control_read(struct control *control, uint64_t ino, uid_t uid, char **text)
{
	struct control_query q = {
		.control = control,
		.uid = uid,
		.error = -ENOMEM,
	};

	q.file = resolve(control, ino, &q.member);
	if (q.file == NULL || S_ISDIR(q.file->mode)) {
		return q.file == NULL ? -ENOENT : -EISDIR;
	}
	node_status(control->node, &q.status);
	*text = q.file->text != NULL ? q.file->text(&q) : strdup("");
	return *text != NULL ? 0 : q.error;
}

static void set_name(struct control_name *out, uint64_t ino,
		     const struct control_file *file, const char *name)
{
	out->ino = ino;
	out->type = file->mode & S_IFMT;
	(void)snprintf(out->name, sizeof(out->name), "%s", name);
}

int control_list(struct control *control, uint64_t ino,
		 struct control_name out[CONTROL_NAMES_MAX])
{
	struct node_member members[NODE_MEMBERS_MAX];
	const struct control_file *dir = resolve(control, ino, members);
	unsigned n = 0;

	if (dir == NULL || !S_ISDIR(dir->mode)) {
		return dir == NULL ? -ENOENT : -ENOTDIR;
	}
	for (unsigned row = 0; row < control->files_n; row++) {
		const struct control_file *file = &control->files[row];

		if (is_in(file, dir) && is_member_dir(file->name)) {
			n = node_members(control->node, members);
			for (unsigned i = 0; i < n; i++) {
				const char *name = members[i].address;

				set_name(&out[i], member_ino(row, name), file,
					 name);
			}
		} else if (is_in(file, dir)) {
			CHECK(n < CONTROL_NAMES_MAX);
			set_name(&out[n++], entry_ino(ino, row), file,
				 file->name);
		}
	}
	return (int)n;
}
