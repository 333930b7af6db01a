/*
 * The commands of the log: bytes to structs and back.
 *
 * An entry of type ENTRY_COMMAND is a batch: a header {version, number of
 * commands, time of the leader's clock, its limits}, then the commands, each
 * with its length. A command says which session sent it, its number there, and
 * the lowest number that the session still waits for an answer to. The bytes
 * are described in huffleraft-format(5) and never reused.
 *
 * Decoding trusts nothing. Decoded names and data point into the entry.
 *
 * Thread: any.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum {
	COMMAND_NAME_MAX = 255,            /* Bytes of a name. */
	COMMAND_TARGET_MAX = 4095,         /* Bytes a symbolic link leads by. */
	COMMAND_XATTR_MAX = 64 * 1024,     /* Bytes of an attribute. */
	COMMAND_DATA_MAX = 1024 * 1024,    /* Bytes that one command writes. */
	COMMAND_BATCH_MAX = 4096,          /* Commands in one entry. */
	COMMAND_RESERVE_MAX = 1024 * 1024, /* Inode numbers in one RESERVE. */
};

/*
 * These numbers are on disk and on the wire. Fields each one uses, besides
 * session, seq and floor; the rules themselves are in the files that rules.h
 * names:
 */
enum command_type {
	/* node_id. Expires every other session of that node. */
	COMMAND_SESSION_OPEN = 1,
	/* 2 is reserved. */
	/* target: the session that ends. */
	COMMAND_SESSION_EXPIRE = 3,
	/* count inode numbers for this session. Result: value = the first. */
	COMMAND_INO_RESERVE = 4,
	/*
	 * parent, name, mode (permissions and S_ISUID.., S_IFREG implied), uid,
	 * gid, ino, data, flags EXCLUSIVE. Without EXCLUSIVE an existing
	 * regular file that uid and gid may write to has its contents replaced
	 * by data and keeps its number. ino is of a range that the session
	 * reserved lately and not used yet; if it is not, or is 0, the state
	 * chooses. Result: inode = the file's real one.
	 */
	COMMAND_CREATE = 5,
	/*
	 * ino, data, and one of flags REPLACE (the contents are data), APPEND
	 * (offset is ignored), WITHIN (at offset, without what would lie past
	 * the end of the file), or none (at offset); KILL_SUID. Result: value =
	 * the offset written at.
	 */
	COMMAND_WRITE = 6,
	/*
	 * ino, set (which of:) mode, uid, gid, size, atime_ns, mtime_ns; flags
	 * GROW (of a change of size), BY_USER (-EPERM unless uid is the owner,
	 * or a write would change as much).
	 */
	COMMAND_SETATTR = 7,
	/* parent, name, mode, uid, gid. */
	COMMAND_MKDIR = 8,
	/* parent, name. */
	COMMAND_UNLINK = 9,
	COMMAND_RMDIR = 10,
	/* parent, name, new_parent, new_name, flags NOREPLACE or EXCHANGE. */
	COMMAND_RENAME = 11,
	/*
	 * ino, target: what inode.written was when this was asked for; flag
	 * KILL_SUID. Empties the file, unless it was written to since.
	 */
	COMMAND_TRUNCATE = 12,
	/*
	 * parent, name, uid, gid, ino as for CREATE, data: where the link
	 * leads, 1 to COMMAND_TARGET_MAX bytes without NUL. Its mode is 0777.
	 */
	COMMAND_SYMLINK = 13,
	/* ino, of what is no directory; parent, name: one more of its names. */
	COMMAND_LINK = 14,
	/*
	 * parent, name, mode (with S_IFIFO or S_IFSOCK), uid, gid, ino as for
	 * CREATE. Other types are refused: -EOPNOTSUPP, -EINVAL.
	 */
	COMMAND_MKNOD = 15,
	/*
	 * ino, name (of an extended attribute: it may hold '/'), data, flags
	 * XATTR_CREATE (it must not exist) or XATTR_REPLACE (it must).
	 */
	COMMAND_SETXATTR = 16,
	/* ino, name. */
	COMMAND_REMOVEXATTR = 17,
	/*
	 * ino, lock (of this session), flags WAIT, GONE. Result: value is an
	 * enum lock_result. See lock.c for the rules.
	 */
	COMMAND_LOCK = 18,
	/*
	 * ino, target: the seq of a LOCK of this session that shall not wait
	 * any more. Result: value = 1, or 0: it does not wait; it was granted.
	 */
	COMMAND_LOCK_CANCEL = 19,
};

enum command_flag {
	COMMAND_EXCLUSIVE = 1 << 0,
	COMMAND_REPLACE = 1 << 1,
	COMMAND_APPEND = 1 << 2,
	COMMAND_KILL_SUID = 1 << 3, /* A write by one who is not root. */
	COMMAND_NOREPLACE = 1 << 4,
	COMMAND_EXCHANGE = 1 << 5,
	COMMAND_XATTR_CREATE = 1 << 6,
	COMMAND_XATTR_REPLACE = 1 << 7,
	COMMAND_LOCK_WAIT = 1 << 8, /* It may wait for its turn. */
	/* Of an unlock: the owner is no more, what it waits for goes too. */
	COMMAND_LOCK_GONE = 1 << 9,
	COMMAND_WITHIN = 1 << 20,  /* A page of a mapping. */
	COMMAND_GROW = 1 << 21,    /* Set the size only if it is larger. */
	COMMAND_BY_USER = 1 << 22, /* uid asks, who has no privilege. */
};

enum command_set {
	COMMAND_SET_MODE = 1 << 0,
	COMMAND_SET_UID = 1 << 1,
	COMMAND_SET_GID = 1 << 2,
	COMMAND_SET_SIZE = 1 << 3,
	COMMAND_SET_ATIME = 1 << 4,
	COMMAND_SET_MTIME = 1 << 5,
	COMMAND_SET_ATIME_NOW = 1 << 6, /* The entry's time. */
	COMMAND_SET_MTIME_NOW = 1 << 7,
	/* What one need not own the file for. */
	COMMAND_SET_BY_WRITERS = COMMAND_SET_SIZE | COMMAND_SET_ATIME_NOW |
				 COMMAND_SET_MTIME_NOW,
};

/* These numbers are on disk and on the wire. */
enum lock_kind {
	LOCK_KIND_FLOCK = 1, /* flock(2): of an open file, on all of it. */
	LOCK_KIND_POSIX = 2, /* fcntl(2), of either sort: on ranges. */
};

enum lock_type {
	LOCK_TYPE_SHARED = 1,
	LOCK_TYPE_EXCLUSIVE = 2,
	LOCK_TYPE_UNLOCK = 3, /* Asked for only. */
};

/* The last byte that a file may have: "to the end of it". */
#define LOCK_END_MAX ((uint64_t)INT64_MAX)

/* A lock that somebody holds, or asks for. */
struct store_lock {
	uint64_t session; /* In a command 0: it has its own. */
	uint64_t owner;   /* Any number; means something in its session. */
	uint64_t start;
	uint64_t end; /* The last byte of it. */
	uint32_t pid; /* Of its process, on the session's node. */
	uint8_t kind;
	uint8_t type;
};

/* Kind, type and range are such that there may be. */
bool lock_is_valid(const struct store_lock *lock);

struct command {
	enum command_type type;
	uint64_t session; /* Random, not 0. */
	uint64_t seq;     /* From 1, one up for each command of the session. */
	uint64_t floor;   /* Lowest seq the session has no answer to; <= seq. */

	uint64_t ino;
	uint64_t parent;
	uint64_t new_parent;
	const char *name; /* Not NUL-terminated. */
	const char *new_name;
	uint16_t name_len;
	uint16_t new_name_len;
	uint32_t flags; /* enum command_flag */
	uint32_t set;   /* enum command_set */
	uint32_t mode;
	uint32_t uid;
	uint32_t gid;
	uint32_t count;
	uint64_t node_id;
	uint64_t target;
	uint64_t offset;
	uint64_t size;
	int64_t atime_ns;
	int64_t mtime_ns;
	const uint8_t *data;
	uint32_t data_len;
	struct store_lock lock;
};

/* What a directory may have as a name; it need not be NUL-terminated. */
bool command_is_name(const char *name, size_t len);

/* Bytes that the command takes in a batch, its length field included. */
size_t command_size(const struct command *command);

/*
 * Writes a batch. command_batch_begin() leaves room for the header, each
 * command_batch_add() writes one command, command_batch_end() fills the header
 * in and returns the bytes used. The buffer has room for COMMAND_HEADER and
 * every command_size(); that it has not is a mistake of the caller's.
 */
enum { COMMAND_HEADER = 40 };

/*
 * The leader's limits, so that all members refuse the same commands; 0: none,
 * but for value_max 1 GiB.
 */
struct command_limits {
	uint64_t value_max;  /* Bytes of a file. */
	uint64_t bytes_max;  /* Of all files together. */
	uint64_t inodes_max; /* Files, directories and whatever else has one. */
};

struct command_batch {
	uint8_t *buf;
	size_t size;
	size_t used;
	uint32_t n;
	struct command_limits limits; /* Set between begin and end. */
};

void command_batch_begin(struct command_batch *batch, uint8_t *buf,
			 size_t size);
void command_batch_add(struct command_batch *batch,
		       const struct command *command);
size_t command_batch_end(struct command_batch *batch, int64_t time_ns);

/*
 * Reads a batch: command_reader_init(), then command_reader_next() n times.
 * Every field is checked for its bounds: names are 1 to COMMAND_NAME_MAX bytes
 * without '/' and NUL and are not "." or ".." (those of attributes: without
 * NUL), data at most COMMAND_DATA_MAX.
 *
 * Errors:
 *   -EBADMSG     the bytes are no batch: damage, or a peer's fault.
 *   -EOPNOTSUPP  a version or a type of command that is newer than we are.
 */
struct command_reader {
	const uint8_t *at;
	size_t left;
	uint32_t n; /* Commands still to come. */
	int64_t time_ns;
	struct command_limits limits;
};

int command_reader_init(struct command_reader *reader, const void *buf,
			size_t len);
int command_reader_next(struct command_reader *reader, struct command *out);
