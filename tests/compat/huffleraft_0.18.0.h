/*
 * The huffleraft library embeds a node of a replicated key-value store in your
 * program. The nodes of a cluster replicate their data with Raft.
 * docs/use/library.md has a complete example and the build instructions.
 *
 * Keys are paths such as "config/web/port". They form the same tree that the
 * huffleraft daemon mounts, and a cluster may mix embedded nodes and daemons.
 * Any member accepts any call; followers forward writes to the leader. A
 * process may open several nodes.
 *
 * Mounts reserve these names in the root for their control files:
 *
 *   .ctl  .error  .health  .join  .leader  .locks  .members  .metrics  .rev
 *   .revision  .snapshot  .stale  .status  .status.json  .txn  .watch
 *
 * A key with such a name, and all keys below it, are invisible to mounts, which
 * neither list nor change them. huffle_txn() refuses these keys; all other
 * calls treat them like any key.
 *
 * Consistency
 *
 * Reads and writes are linearizable. A write that returned 0 is on the disks of
 * a quorum, that is, a majority of the voters. A read reflects every write that
 * completed on any node before the read began. If the node cannot guarantee
 * that, the read fails instead of returning stale data. By default this relies
 * on no clock; HUFFLE_READ_LEASE does, and states its exception.
 *
 * Blocking and asynchronous calls
 *
 * Most calls have a blocking form and an _async form, which returns at once. If
 * the _async form returns an error, its callback is never called. If it returns
 * 0, the callback is called exactly once, with the result that the blocking
 * form would have returned. The callback runs on another thread, possibly
 * before the _async call has returned. It must not be NULL.
 *
 * Calls that are in flight together may take effect in any order. To order two
 * writes, start the second when the first has completed.
 *
 * Errors
 *
 * Functions return 0 or a negative errno value. All reads and writes can return
 * these errors in addition to their own:
 *
 *   -EROFS      The call had no effect and never will: there was no leader or
 *               quorum in time, or this node is not a member or is closing.
 *   -ETIMEDOUT  Write: the outcome is unknown. The write may have been applied
 *               or may be applied later, but at most once.
 *               Read: the node could not confirm in time that it is current.
 *   -ENOSPC     The write had no effect: the disks are full, or a quota is
 *               reached. Deleting still works.
 *   -EIO        This node's copy of the data is corrupt or unreadable. Close
 *               the node, and use another.
 *
 * Each read or write ends within about request_timeout_ms. If a write has to
 * look its key up, that limit applies to each step: the lookup, creating a
 * missing directory, and the write itself. The time also runs while a call is
 * queued behind others, so limit the number of calls in flight.
 *
 * A node that has failed returns -EROFS or -ETIMEDOUT, as a node without a
 * quorum does. huffle_wait() distinguishes the two cases. Close a node that has
 * failed.
 *
 * Threads
 *
 * Any number of threads may use a node at the same time. Callbacks run on the
 * node's own threads. They must not block, and may call only the _async
 * functions, huffle_status(), huffle_members() and the functions of a watcher.
 * There, a call that would block fails with -EDEADLK, and huffle_close() does
 * nothing.
 *
 * Nodes need libuv's thread pool, which the whole process shares. A program
 * that uses it too must leave threads free; see UV_THREADPOOL_SIZE.
 *
 * Exit, fork and signals
 *
 * exit(3) stops the open nodes as huffle_close() does, unless a callback calls
 * it. It waits up to 60 seconds for that and for other threads' calls of
 * huffle_close(), but only five seconds for a callback that does not return.
 * A program must not exit while another thread is in huffle_open(). In a
 * callback, prefer _exit(2): a node that still runs can crash the process
 * during exit(3). Use _exit(2) in a signal handler too: if the signal has
 * interrupted a call of the library, exit(3) can wait for a minute.
 *
 * The exit handlers and destructors that were registered before the first
 * huffle_open() run after the nodes have stopped. In those, and in other
 * threads, calls then fail with -EROFS, and huffle_close() does nothing.
 * dlclose(3) leaves the shared library loaded and its nodes running.
 *
 * Once a process has opened a node, its forked children cannot use the library.
 * Their calls fail with -ECHILD, and those without a result do nothing. Such a
 * child must end with _exit(2) or execve(2), because exit(3) can hang in
 * RocksDB's destructors. Until then it keeps the nodes' ports open, and their
 * data directories locked.
 *
 * The library's threads block all signals.
 *
 * Compatibility
 *
 * Later versions add fields to the end of the structs. Compiled programs keep
 * working, because a call that takes a struct is a macro that passes its size.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

#define HUFFLE_EXPORT __attribute__((visibility("default")))

enum {
	HUFFLE_KEY_MAX = 4095,          /* Maximum key length, in bytes. */
	HUFFLE_VALUE_MAX = 1024 * 1024, /* Maximum value size, in bytes. */
	HUFFLE_ERROR_MAX = 512,         /* Size of an error message buffer. */
	HUFFLE_LIST_MAX = 1000,         /* Maximum entries of one listing. */
	HUFFLE_STEPS_MAX = 128,         /* Maximum steps of a transaction. */
};

/* An open node. The type is opaque. */
struct huffle_node;

/* How a node makes sure that a read returns the latest data. */
enum huffle_read_mode {
	/* It asks the cluster before each read, and relies on no clock. */
	HUFFLE_READ_QUORUM = 0,
	/*
	 * It reads locally while it holds a lease from the leader. Writes on
	 * all nodes wait for it, up to 0.4 s if it dies. A machine that is
	 * frozen together with its clock can return old data for 250 ms after
	 * it resumes.
	 */
	HUFFLE_READ_LEASE = 1,
};

/* Each level also includes the messages of the levels before it. */
enum huffle_log_level {
	HUFFLE_LOG_ERROR = 1,
	HUFFLE_LOG_WARNING = 2,
	HUFFLE_LOG_INFO = 3,
	/* Each step of Raft and each changed key, without a rate limit. */
	HUFFLE_LOG_DEBUG = 4,
};

/*
 * The configuration for huffle_open(). Only data_dir and listen are required.
 * Initialise the other fields to 0 or NULL to select their defaults.
 *
 * A new node serves nothing until it has a cluster. Set `bootstrap` on the
 * first node, which then creates one. Give each further node `join`, or add it
 * with huffle_join() on a member.
 */
struct huffle_config {
	/* Directory for the node's log and database; created if missing. */
	const char *data_dir;
	/* 1 to 63 printable characters, without spaces. Default: "node". */
	const char *name;
	/*
	 * The HOST[:PORT] to listen on for other nodes. HOST is a name, an IPv4
	 * address, or an IPv6 address, which needs square brackets before a
	 * port. The default port is 8740, in all addresses but `advertise`.
	 */
	const char *listen;
	/*
	 * The HOST[:PORT] at which other nodes reach this one. Default: the
	 * host and the port of `listen`. A wildcard address such as 0.0.0.0
	 * stands for this machine's entry in `join`, and is an error without
	 * one.
	 */
	const char *advertise;
	/*
	 * If nonzero, creates a new one-node cluster, unless data_dir already
	 * belongs to a cluster. huffle_open() first waits 2 s, and creates none
	 * if a cluster calls this node as a member. Set it on the first node
	 * only, and only for its first run: if data_dir is lost later while the
	 * other members are down, it creates a second cluster.
	 */
	int bootstrap;
	/*
	 * Comma-separated addresses of members. A node that has no cluster yet
	 * asks them to add it. Default: it waits for huffle_join() on a member.
	 */
	const char *join;
	/*
	 * The secret that all members share. It authenticates and encrypts
	 * their connections. Default: none. Without a token or a certificate,
	 * only nodes of the same user on this machine can connect.
	 */
	const void *token;
	size_t token_len; /* 16 to 4096 bytes. */
	/*
	 * If nonzero, admits other users and allows a non-loopback `listen`
	 * address without a token or a certificate. Anyone who reaches the port
	 * can then read and change all data.
	 */
	int insecure;
	/*
	 * How long a read or write may wait for the cluster. Must be at least
	 * election_timeout_ms. Default: 10000.
	 */
	unsigned request_timeout_ms;
	/*
	 * How long a follower waits for a silent leader before an election.
	 * Must be the same on all nodes, and at least three times heartbeat_ms.
	 * Default: 1000.
	 */
	unsigned election_timeout_ms;
	/* The time between the leader's heartbeats. Default: 100. */
	unsigned heartbeat_ms;
	/*
	 * The maximum size of a file in the tree, enforced for the whole
	 * cluster while this node is the leader. At most 1 TiB. Default: 1 GiB.
	 * Calls of this library are also limited to HUFFLE_VALUE_MAX.
	 */
	uint64_t value_max_bytes;
	/*
	 * The free space on the disk of data_dir below which writes that need
	 * space fail with -ENOSPC. The node also keeps a ballast file of this
	 * size, which it releases when the disk fills up. Default: 64 MiB.
	 */
	uint64_t disk_reserve_bytes;
	/*
	 * A descriptor for log messages, one per line. Keep it open until
	 * huffle_close() returns. The node waits for each write, so give a pipe
	 * or socket O_NONBLOCK; lines are then lost while it is full. Also
	 * ignore SIGPIPE, which huffle_open() and huffle_close() can raise if
	 * the reader has gone. Default: no messages.
	 */
	int log_fd;
	/*
	 * The maximum total size of all values, and the maximum number of keys
	 * and directories. Writes beyond them fail with -ENOSPC. The leader's
	 * settings apply to the whole cluster. Default: no limit.
	 * A value that `huffctl config set` has stored in the cluster overrides
	 * these two, value_max_bytes, and the limits of the history below.
	 */
	uint64_t quota_bytes;
	uint64_t max_inodes;

	/* The fields below exist since version 0.2.0. */

	/*
	 * A file that holds the token, instead of `token`. Only its owner may
	 * have access. This and the next four files are read again when they
	 * change, so give absolute paths if the program calls chdir(2).
	 */
	const char *token_file;
	/* A file with a second token that is accepted during a rotation. */
	const char *accepted_token_file;
	/*
	 * PEM files for mutual TLS: this node's certificate, its private key,
	 * and the CAs that sign the members' certificates. Set all or none.
	 */
	const char *cert_file;
	const char *key_file;
	const char *trusted_ca_file;
	/*
	 * If nonzero, the number of addresses in `join`, which includes this
	 * node's. These nodes create a cluster once all of them are running and
	 * none belongs to one. Excludes `bootstrap` and `learner`.
	 */
	unsigned bootstrap_expect;
	/* If nonzero, asks the members in `join` to add it without a vote. */
	int learner;

	/* The fields below exist since version 0.3.0. */

	/* An enum huffle_read_mode. Default: HUFFLE_READ_QUORUM. */
	uint64_t read_mode;

	/* The fields below exist since version 0.5.0. */

	/*
	 * How long this node keeps earlier states of the tree, up to 366 days,
	 * and the size at which it thins them, from 64 KiB to 1 TiB. A negative
	 * time turns the history off. Both should be the same on all nodes,
	 * because a snapshot carries its sender's history.
	 * Defaults: 7 days, and 5 % of the disk but at least 256 MiB. With that
	 * default, a larger removal stays while a quarter of the disk is free.
	 */
	int64_t history_retention_ms;
	uint64_t history_bytes;

	/* The fields below exist since version 0.10.0. */

	/* An enum huffle_log_level, for log_fd. Default: HUFFLE_LOG_INFO. */
	uint32_t log_level;
	/*
	 * The owner, group and mode (at most 0777) that mounts show for the
	 * keys that this node creates, also in transactions. New parent
	 * directories get this owner and group, and the mode 0755. Below a
	 * directory with the set-group-ID bit, the group is that directory's.
	 * Existing keys keep theirs. Defaults: root, root and 0644.
	 *
	 * A huffle_set() that races with a delete of its key can create the key
	 * with root as its owner. That can happen only to a set that
	 * huffle_txn() would refuse, such as one with a value of about 1 MiB.
	 */
	uint32_t key_uid;
	uint32_t key_gid;
	uint32_t key_mode;
};

/* ---- Opening and closing ---------------------------------------------- */

/*
 * huffle_open - opens a node and recovers its data from data_dir.
 *
 * Returns once the node listens for other nodes, which can be before it has a
 * leader; see huffle_wait(). There is no timeout: recovery takes as long as the
 * disk needs. The calling thread blocks all signals meanwhile.
 *
 * If /proc is mounted, it must stay so until huffle_close(). Descriptors 0 to 2
 * must be open, if only on /dev/null, or stray output can corrupt data_dir.
 *
 * @out     receives the node; unchanged on failure.
 * @config  copied, including the strings and the token.
 * @error   a buffer of HUFFLE_ERROR_MAX bytes; receives a message on failure.
 *          It must not be NULL.
 *
 * Errors:
 *   -EINVAL         The configuration is invalid or insecure.
 *   -E2BIG          It sets a field that this version of the library lacks.
 *   -EBUSY          Another node is using data_dir.
 *   -EADDRINUSE     The listen address is in use.
 *   -EADDRNOTAVAIL  The listen address does not belong to this machine.
 *   -ENOTEMPTY      data_dir contains unrelated files.
 *   -EBADMSG        The data is corrupt. The message names the file.
 *   -EOPNOTSUPP     A newer version wrote the data.
 *   Other errors, such as -EACCES, -ENOSPC and -EIO, come from the disk.
 *
 * Owns: the caller closes *out with huffle_close().
 * Thread: any, but not from a callback.
 */
HUFFLE_EXPORT int huffle_open(struct huffle_node **out,
			      const struct huffle_config *config, char *error);

/*
 * The function behind the macro. Bindings for other languages call it with the
 * size of their struct. The function named huffle_open, which a function
 * pointer also reaches, reads only the fields of version 0.1.0.
 */
HUFFLE_EXPORT int huffle_open_sized(size_t config_size,
				    struct huffle_node **out,
				    const struct huffle_config *config,
				    char *error);
/* NOLINTNEXTLINE(readability-identifier-naming) */
#define huffle_open(...)                                                       \
	huffle_open_sized(sizeof(struct huffle_config), __VA_ARGS__)

/*
 * huffle_wait - waits until a node is ready for reads and writes.
 *
 * A node is ready when it is a member of a cluster, is in contact with a leader
 * that has a quorum, and has caught up. No disk that it needs may be stalled.
 * That is the test of the daemon's /readyz, except that a node with a full disk
 * stays ready as long as it can read and delete. It takes a node up to about
 * five seconds to notice a problem.
 *
 * @timeout_ms  the maximum time to wait; 0 checks without waiting.
 *
 * Errors:
 *   -ETIMEDOUT  The node is not ready yet; huffle_explain() says why.
 *   -EIO        The node has failed and must be closed.
 *   -EROFS      Another thread has closed the node, or the process is exiting.
 *               Do not use the node again, not even for huffle_explain().
 *
 * Thread: any, but not from a callback.
 */
HUFFLE_EXPORT int huffle_wait(struct huffle_node *node, unsigned timeout_ms);

/*
 * huffle_explain - says why a node is not ready. Since version 0.9.0.
 *
 * Call it after -ETIMEDOUT, or a read's or write's -EROFS, which do not tell a
 * missing quorum from a wrong token or address. The wording may change between
 * versions. A problem begins with its keyword from huffleraft-status(7).
 *
 * @reason  a buffer of HUFFLE_ERROR_MAX bytes; receives one line, which is
 *          empty if the node is ready.
 *
 * Thread: any.
 */
HUFFLE_EXPORT void huffle_explain(struct huffle_node *node, char *reason);

/*
 * huffle_close - stops a node and frees it.
 *
 * Reads and writes in flight complete first. Pending membership changes and
 * backups end with -EINTR, and new calls made by callbacks fail with -EROFS. A
 * leader then transfers leadership. Returns after the last callback has run and
 * the node's state is on disk.
 *
 * It stops the node's watchers, as huffle_watch_stop() does. Other threads may
 * be using them, and each still needs huffle_watch_close().
 *
 * The node remains a member of its cluster; see huffle_remove().
 *
 * If another data directory has replaced data_dir, as by a mount, it is left
 * alone. Without /proc, opening it can then fail with -EBUSY until the process
 * ends.
 *
 * Owns: frees `node`, which may be NULL. Other threads must not start calls on
 * it during or after this call, whatever their previous call has returned.
 * Thread: any, but not from a callback.
 */
HUFFLE_EXPORT void huffle_close(struct huffle_node *node);

/* ---- Keys and values -------------------------------------------------- */

/*
 * Receives the result of an _async call: 0 or a negative errno value. `ctx` is
 * the pointer that was passed to that call.
 * Thread: one of the node's threads; must not block.
 */
typedef void (*huffle_cb)(void *ctx, int status);

/*
 * Receives the result of huffle_get_async(). On error, `value` is NULL and
 * `len` is 0.
 * Owns: `value` is valid only until the callback returns.
 * Thread: one of the node's threads; must not block.
 */
typedef void (*huffle_get_cb)(void *ctx, int status, const void *value,
			      size_t len);

/*
 * huffle_set - creates a key or replaces its value, atomically.
 *
 * Creates missing parent directories first. They remain even if the call then
 * fails. key_uid, key_gid and key_mode of the configuration apply to a new key.
 * The library ignores the owners and modes of existing files.
 *
 * A key that has a TTL keeps it, and the TTL starts again. An ephemeral key
 * stays ephemeral.
 *
 * @key    a path without a leading slash, of 1 to HUFFLE_KEY_MAX bytes. Each
 *         component has 1 to 255 bytes, and is neither "." nor "..".
 * @value  may be NULL if `len` is 0.
 * @len    0 to HUFFLE_VALUE_MAX.
 *
 * Errors, in addition to the common ones:
 *   -EINVAL        The key is empty, or has an empty, "." or ".." component.
 *   -ENAMETOOLONG  The key or one of its components is too long.
 *   -EFBIG         `len` exceeds HUFFLE_VALUE_MAX or the leader's
 *                  value_max_bytes.
 *   -EISDIR        The key is a directory.
 *   -EEXIST        The key is a symbolic link or another special file. Links
 *                  are never followed.
 *   -ENOTDIR       A parent of the key is not a directory.
 *   -ENOENT        Others kept removing a parent while the call created it.
 *   -ETXTBSY       A program on a mount runs the file, or has mapped it for
 *                  writing. This lasts a moment beyond its end, so try again.
 *
 * Owns: the key and the value are copied before the call returns.
 * Thread: any; only the _async form from a callback.
 */
HUFFLE_EXPORT int huffle_set(struct huffle_node *node, const char *key,
			     const void *value, size_t len);
HUFFLE_EXPORT int huffle_set_async(struct huffle_node *node, const char *key,
				   const void *value, size_t len, huffle_cb cb,
				   void *ctx);

/*
 * huffle_get - reads the value of a key. The read is linearizable.
 *
 * @key    as for huffle_set().
 * @value  receives the value, followed by a NUL byte; unchanged on failure.
 * @len    receives the size of the value, without the NUL byte.
 *
 * Errors, in addition to the common ones:
 *   -ENOENT        The key does not exist.
 *   -EINVAL        The key is malformed, or is a symbolic link or another
 *                  special file.
 *   -ENAMETOOLONG  The key or one of its components is too long.
 *   -EISDIR        The key is a directory.
 *   -ENOTDIR       A parent of the key is not a directory.
 *   -EFBIG         The value, written through a mount, exceeds
 *                  HUFFLE_VALUE_MAX.
 *
 * Owns: the caller frees *value with free(3).
 * Thread: any; only the _async form from a callback.
 */
HUFFLE_EXPORT int huffle_get(struct huffle_node *node, const char *key,
			     void **value, size_t *len);
HUFFLE_EXPORT int huffle_get_async(struct huffle_node *node, const char *key,
				   huffle_get_cb cb, void *ctx);

/*
 * huffle_delete - deletes a key. Its parent directories remain.
 *
 * @key  as for huffle_set().
 *
 * Errors, in addition to the common ones:
 *   -ENOENT        The key does not exist.
 *   -EINVAL        The key is malformed.
 *   -ENAMETOOLONG  The key or one of its components is too long.
 *   -EISDIR        The key is a directory; see huffle_rmdir().
 *   -ENOTDIR       A parent of the key is not a directory.
 *
 * Thread: any; only the _async form from a callback.
 */
HUFFLE_EXPORT int huffle_delete(struct huffle_node *node, const char *key);
HUFFLE_EXPORT int huffle_delete_async(struct huffle_node *node, const char *key,
				      huffle_cb cb, void *ctx);

/*
 * huffle_rmdir - removes an empty directory. Since version 0.10.0.
 *
 * @directory  a key, as for huffle_set().
 *
 * Errors, in addition to the common ones:
 *   -ENOTEMPTY  The directory has entries.
 *   -ENOTDIR    It or one of its parents is not a directory.
 *   -ENOENT, -EINVAL, -ENAMETOOLONG  As for huffle_delete().
 *
 * Thread: any; only the _async form from a callback.
 */
HUFFLE_EXPORT int huffle_rmdir(struct huffle_node *node, const char *directory);
HUFFLE_EXPORT int huffle_rmdir_async(struct huffle_node *node,
				     const char *directory, huffle_cb cb,
				     void *ctx);

/* ---- Listing ---------------------------------------------------------- */

enum huffle_type {
	HUFFLE_TYPE_VALUE = 1, /* A regular file. */
	HUFFLE_TYPE_DIRECTORY = 2,
	HUFFLE_TYPE_OTHER = 3, /* A symbolic link or another special file. */
};

/* An entry of a directory. Follow `next`: the struct's size may grow. */
struct huffle_entry {
	struct huffle_entry *next; /* NULL for the last one. */
	uint64_t revision;
	enum huffle_type type;
	char name[256]; /* One component of a key. */
};

/*
 * Receives the result of huffle_list_async(). On error, `entries` is NULL.
 * Owns: the entries are valid only until the callback returns.
 */
typedef void (*huffle_list_cb)(void *ctx, int status,
			       const struct huffle_entry *entries);

/*
 * huffle_list - lists a directory, in the byte order of the names.
 *
 * Each call is one linearizable read. If it returns `limit` entries, there may
 * be more: call it again with the last name as `after`.
 *
 * @directory  a key, or "" for the root.
 * @after      only greater names are listed; NULL or "" starts at the first.
 * @limit      the maximum number of entries, 1 to HUFFLE_LIST_MAX.
 * @entries    receives the first entry, or NULL if there is none; unchanged on
 *             failure.
 *
 * Errors, in addition to the common ones:
 *   -ENOENT        The directory does not exist.
 *   -ENOTDIR       It or one of its parents is not a directory.
 *   -EINVAL        The key is malformed, or `limit` is out of range.
 *   -ENAMETOOLONG  The key, one of its components or `after` is too long.
 *
 * Owns: one free(3) of *entries frees all entries.
 * Thread: any; only the _async form from a callback.
 */
HUFFLE_EXPORT int huffle_list(struct huffle_node *node, const char *directory,
			      const char *after, unsigned limit,
			      struct huffle_entry **entries);
HUFFLE_EXPORT int huffle_list_async(struct huffle_node *node,
				    const char *directory, const char *after,
				    unsigned limit, huffle_list_cb cb,
				    void *ctx);

/* ---- Revisions -------------------------------------------------------- */

/* Receive the results of the two calls below. On error, `revision` is 0. */
typedef void (*huffle_revision_cb)(void *ctx, int status, uint64_t revision);
typedef void (*huffle_get_rev_cb)(void *ctx, int status, const void *value,
				  size_t len, uint64_t revision);

/*
 * huffle_revision - reads the revision of the tree. The read is linearizable.
 *
 * Each change has a higher revision than the one before, the same on all nodes.
 * The revision of the tree or of a key is that of its last change.
 *
 * Thread: any; only the _async form from a callback.
 */
HUFFLE_EXPORT int huffle_revision(struct huffle_node *node, uint64_t *revision);
HUFFLE_EXPORT int huffle_revision_async(struct huffle_node *node,
					huffle_revision_cb cb, void *ctx);

/*
 * huffle_get_rev - reads the value of a key and its revision, atomically.
 *
 * Otherwise this is like huffle_get(). The revision is never 0.
 */
HUFFLE_EXPORT int huffle_get_rev(struct huffle_node *node, const char *key,
				 void **value, size_t *len, uint64_t *revision);
HUFFLE_EXPORT int huffle_get_rev_async(struct huffle_node *node,
				       const char *key, huffle_get_rev_cb cb,
				       void *ctx);

/* ---- Transactions and TTLs -------------------------------------------- */

enum huffle_step_op {
	/* The key has `revision`. 0 stands for a key that does not exist. */
	HUFFLE_IF_REVISION = 1,
	HUFFLE_IF_VALUE = 2, /* The key exists and holds `value`. */
	HUFFLE_IF_EXISTS = 3,
	HUFFLE_IF_ABSENT = 4,
	HUFFLE_PUT = 5,    /* Sets the key and creates its missing parents. */
	HUFFLE_DELETE = 6, /* Deletes the key if it exists. */
};

/* A step of a transaction. Initialise the fields that it does not use to 0. */
struct huffle_step {
	enum huffle_step_op op;
	/*
	 * For a put. If nonzero, the key is deleted when this node loses its
	 * session: when it is reopened, or has been closed or unreachable for
	 * the leader's session timeout, by default 10 seconds.
	 */
	int ephemeral;
	const char *key; /* As for huffle_set(), of up to 64 components. */
	const void *value;
	size_t len;
	uint64_t revision;
	/* For a put; see huffle_set_ttl(). With 0 the key keeps its TTL. */
	uint64_t ttl_ms;
};

/*
 * Receives the result of huffle_txn_async(). `revision` is valid if `status` is
 * 0, and `failed` if it is -ECANCELED.
 */
typedef void (*huffle_txn_cb)(void *ctx, int status, uint64_t revision,
			      size_t failed);

/*
 * huffle_txn - puts and deletes keys atomically, if all comparisons hold.
 *
 *   int huffle_txn(node, steps, n, revision, failed);
 *   int huffle_txn_async(node, steps, n, cb, ctx);
 *
 * Comparisons see the state before the transaction, wherever they are among the
 * steps. After any error except -ETIMEDOUT, nothing has changed.
 *
 * @steps     an array of `n` steps.
 * @revision  receives the revision of the tree afterwards; may be NULL.
 * @failed    with -ECANCELED, receives the index in `steps` of the first
 *            comparison that failed; may be NULL.
 *
 * Errors, in addition to the common ones:
 *   -ECANCELED  A comparison failed.
 *   -EINVAL     A step is malformed, or names a control file of the mounts. Or
 *               the key of one change is at or below that of another.
 *   -EFBIG      There are more than HUFFLE_STEPS_MAX steps, they exceed 1 MiB
 *               with their keys, or a value exceeds value_max_bytes.
 *   -E2BIG      A step sets a field that this version of the library lacks.
 *   -ELOOP      A parent of a key, or the key of a put, is a symbolic link.
 *   Others as for huffle_set() and huffle_set_ttl().
 *
 * Owns: the steps, keys and values are copied before the call returns.
 * Thread: any; only the _async form from a callback.
 */
HUFFLE_EXPORT int huffle_txn_sized(size_t step_size, struct huffle_node *node,
				   const struct huffle_step *steps, size_t n,
				   uint64_t *revision, size_t *failed);
HUFFLE_EXPORT int huffle_txn_async_sized(size_t step_size,
					 struct huffle_node *node,
					 const struct huffle_step *steps,
					 size_t n, huffle_txn_cb cb, void *ctx);
/* NOLINTBEGIN(readability-identifier-naming) */
#define huffle_txn(...)                                                        \
	huffle_txn_sized(sizeof(struct huffle_step), __VA_ARGS__)
#define huffle_txn_async(...)                                                  \
	huffle_txn_async_sized(sizeof(struct huffle_step), __VA_ARGS__)
/* NOLINTEND(readability-identifier-naming) */

/*
 * huffle_set_ttl - sets, renews or removes the TTL of an existing key.
 *
 * The cluster deletes the key once `ttl_ms` have passed since this call or the
 * key's last write. A change of leader can delay that, but never hastens it.
 * The call changes the key's revision. To set a value and its TTL atomically,
 * use a put of huffle_txn(). huffle_set() also renews a TTL, but recreates an
 * expired key without one. Neither checks who has created the key. If others
 * compete for it, renew it with a transaction: HUFFLE_IF_VALUE and a put.
 *
 * @ttl_ms  at most 3650 days; 0 removes the TTL.
 *
 * Errors, in addition to the common ones:
 *   -ENOENT        The key does not exist, perhaps because it has expired, or
 *                  it was replaced by another file during the call.
 *   -EINVAL        The key is malformed or a special file, or `ttl_ms` is too
 *                  large.
 *   -EISDIR        The key is a directory.
 *   -EMLINK        The key has several hard links.
 *   -EDQUOT        65536 keys already expire, or 4096 are ephemeral.
 *   -ENAMETOOLONG, -ENOTDIR  As for huffle_get().
 *
 * Thread: any; only the _async form from a callback.
 */
HUFFLE_EXPORT int huffle_set_ttl(struct huffle_node *node, const char *key,
				 uint64_t ttl_ms);
HUFFLE_EXPORT int huffle_set_ttl_async(struct huffle_node *node,
				       const char *key, uint64_t ttl_ms,
				       huffle_cb cb, void *ctx);

/* ---- Watching --------------------------------------------------------- */

/* A stream of events. The type is opaque. */
struct huffle_watcher;

enum huffle_event_op {
	HUFFLE_EVENT_CREATE = 1,
	HUFFLE_EVENT_MODIFY = 2,
	/* The TTL, mode, owner, times or extended attributes. */
	HUFFLE_EVENT_ATTRIB = 3,
	HUFFLE_EVENT_DELETE = 4, /* Also an expiry. */
	/* A rename in a mount. A directory's entries get no events. */
	HUFFLE_EVENT_MOVED_FROM = 5,
	HUFFLE_EVENT_MOVED_TO = 6,
	/*
	 * Events up to `revision` are lost, so read the keys again. The watcher
	 * was too slow, `from` was too old, or the node installed a snapshot.
	 */
	HUFFLE_EVENT_GAP = 7,
	/*
	 * This node has lost contact with a quorum, or has regained it. Events
	 * in between are late, not lost.
	 */
	HUFFLE_EVENT_OFFLINE = 8,
	HUFFLE_EVENT_ONLINE = 9,
};

struct huffle_event {
	/* A new watcher resumes after this event with `revision + 1`. */
	uint64_t revision;
	enum huffle_event_op op;
	/* These two are 0 and "" for a gap, offline and online. */
	enum huffle_type type;
	char key[HUFFLE_KEY_MAX + 1]; /* The whole key; "" is the root. */
};

/*
 * Receives the result of huffle_watch_async(). On error, `watcher` is NULL.
 * Owns: the receiver closes `watcher`.
 */
typedef void (*huffle_watch_cb)(void *ctx, int status,
				struct huffle_watcher *watcher);

/*
 * huffle_watch - starts to watch a key and everything below it.
 *
 * Events arrive in the order of their revisions. The rename of a parent of the
 * key is an event too. A watcher can start as far back as the node's history on
 * disk reaches. The node never waits for a watcher: one that starts earlier, or
 * falls too far behind, gets HUFFLE_EVENT_GAP.
 *
 * To miss no change, watch first and list afterwards. Or call
 * huffle_revision(), list, and watch from that revision plus 1. Either way, an
 * event may repeat a change that the listing shows.
 *
 * @key   a key, which need not exist, or "" for the whole tree.
 * @from  the first revision to report. With 0 the start is linearizable: the
 *        watcher reports every write that begins after this call has completed,
 *        and none that completed before it began.
 * @out   receives the watcher; unchanged on failure.
 *
 * Errors, in addition to the common ones:
 *   -EINVAL, -ENAMETOOLONG  The key is malformed or too long.
 *
 * Owns: the caller closes *out with huffle_watch_close().
 * Thread: any; only the _async form from a callback.
 */
HUFFLE_EXPORT int huffle_watch(struct huffle_node *node, const char *key,
			       uint64_t from, struct huffle_watcher **out);
HUFFLE_EXPORT int huffle_watch_async(struct huffle_node *node, const char *key,
				     uint64_t from, huffle_watch_cb cb,
				     void *ctx);

/*
 * huffle_watch_next - takes the next event.
 *
 *   int huffle_watch_next(watcher, timeout_ms, event);
 *
 * @timeout_ms  the maximum time to wait; 0 checks without waiting.
 * @event       receives the event; unchanged on failure.
 *
 * Errors:
 *   -ETIMEDOUT  There is no event yet.
 *   -ECANCELED  The watcher was stopped, or its node was closed.
 *
 * Thread: any; each event goes to one caller. From a callback, only with a
 * timeout of 0.
 */
HUFFLE_EXPORT int huffle_watch_next_sized(size_t event_size,
					  struct huffle_watcher *watcher,
					  unsigned timeout_ms,
					  struct huffle_event *event);
/* NOLINTNEXTLINE(readability-identifier-naming) */
#define huffle_watch_next(...)                                                 \
	huffle_watch_next_sized(sizeof(struct huffle_event), __VA_ARGS__)

/*
 * huffle_watch_fd - returns a descriptor for poll(2) or an event loop.
 *
 * Whenever it is readable, call huffle_watch_next() with a timeout of 0 until
 * that fails. The descriptor can be readable although there is no event.
 *
 * Errors: those of eventfd(2), such as -EMFILE.
 * Owns: the watcher. Do not read or close the descriptor.
 * Thread: any.
 */
HUFFLE_EXPORT int huffle_watch_fd(struct huffle_watcher *watcher);

/*
 * huffle_watch_stop - makes huffle_watch_next() fail with -ECANCELED.
 *
 * That applies to waiting and later calls, so it ends another thread's loop.
 *
 * Thread: any.
 */
HUFFLE_EXPORT void huffle_watch_stop(struct huffle_watcher *watcher);

/*
 * huffle_watch_close - stops a watcher and frees it, before or after its node
 * is closed.
 *
 * Calls that are already waiting return -ECANCELED first.
 *
 * Owns: frees `watcher`, which may be NULL. Other threads must not start calls
 * on it during or after this call; use huffle_watch_stop() to end them.
 * Thread: any.
 */
HUFFLE_EXPORT void huffle_watch_close(struct huffle_watcher *watcher);

/* ---- Membership ------------------------------------------------------- */

/*
 * huffle_join - adds another node to the cluster of `node`.
 *
 * The new node must be running and must not belong to a cluster. It first
 * catches up, from the leader's log or a snapshot, and the call returns once it
 * is a voter. That can take longer than request_timeout_ms. The call fails if
 * the new node makes no progress for 30 seconds.
 *
 * @address  the HOST[:PORT] of the new node.
 *
 * Errors:
 *   -EEXIST        The node is already a member.
 *   -EINVAL        The address is malformed.
 *   -ECONNREFUSED, -EHOSTUNREACH, -ETIMEDOUT
 *                  The node is unreachable, or does not catch up.
 *   -ENOTEMPTY     The node belongs to another cluster, or was removed from
 *                  this one.
 *   -EKEYREJECTED  The node has a different token, or an untrusted certificate.
 *   -EPROTO        The node uses an incompatible protocol version.
 *   -EPROTONOSUPPORT  The node's program is too old for the cluster version.
 *   -EAGAIN        The node is listening, but still starting.
 *   -EADDRNOTAVAIL The node has a loopback address, and a member has another.
 *   -EMLINK        The cluster already has 9 voters, or 15 members.
 *   -EBUSY         Another membership change is in progress.
 *   -EROFS         There is no leader. The change had no effect.
 *   -EINTR         `node` is closing. The change may still complete.
 *
 * Owns: the address is copied before the call returns.
 * Thread: any; only the _async form from a callback.
 */
HUFFLE_EXPORT int huffle_join(struct huffle_node *node, const char *address);
HUFFLE_EXPORT int huffle_join_async(struct huffle_node *node,
				    const char *address, huffle_cb cb,
				    void *ctx);

/*
 * huffle_join_learner - adds another node as a learner.
 *
 * A learner holds all data and accepts all calls, but does not vote. Otherwise
 * this is like huffle_join().
 *
 * Thread: any; only the _async form from a callback.
 */
HUFFLE_EXPORT int huffle_join_learner(struct huffle_node *node,
				      const char *address);
HUFFLE_EXPORT int huffle_join_learner_async(struct huffle_node *node,
					    const char *address, huffle_cb cb,
					    void *ctx);

/*
 * huffle_promote - makes a learner a voter.
 *
 * @member  the learner's address, ID (16 hexadecimal digits) or name.
 *
 * Errors:
 *   -EINVAL     There is no such member, or several have this name.
 *   -EEXIST     The member is already a voter.
 *   -EAGAIN     The learner lags.
 *   -EHOSTDOWN  The learner is not connected to the leader.
 *   -EMLINK     The cluster already has 9 voters.
 *   -EBUSY      Another membership change is in progress.
 *   -EROFS, -ETIMEDOUT, -EINTR  As for huffle_remove().
 *
 * Thread: any; only the _async form from a callback.
 */
HUFFLE_EXPORT int huffle_promote(struct huffle_node *node, const char *member);
HUFFLE_EXPORT int huffle_promote_async(struct huffle_node *node,
				       const char *member, huffle_cb cb,
				       void *ctx);

/*
 * huffle_remove - removes a member, which may be `node` itself.
 *
 * If the member is the leader, it transfers leadership first. Before a removed
 * node can join again, it must be closed and its data_dir emptied.
 *
 * @member  the member's address, ID (16 hexadecimal digits) or name.
 *
 * Errors:
 *   -ENOENT     There is no such member.
 *   -EINVAL     Several members have this name. Use the address or the ID.
 *   -EBUSY      Another membership change is in progress, or the remaining
 *               members would have no quorum.
 *   -EAGAIN     A voter that their quorum needs has not caught up.
 *   -EROFS      There is no leader. The change had no effect.
 *   -ETIMEDOUT  The outcome is unknown.
 *   -EINTR      `node` is closing. The change may still complete.
 *
 * Thread: any; only the _async form from a callback.
 */
HUFFLE_EXPORT int huffle_remove(struct huffle_node *node, const char *member);
HUFFLE_EXPORT int huffle_remove_async(struct huffle_node *node,
				      const char *member, huffle_cb cb,
				      void *ctx);

/*
 * huffle_transfer - transfers leadership to a member.
 *
 * Succeeds if that member is already the leader.
 *
 * @member  the member's address, ID (16 hexadecimal digits) or name.
 *
 * Errors:
 *   -EINVAL     There is no such voter, or several members have this name.
 *   -EAGAIN     The member did not take over: it lags or is unreachable, or
 *               another election followed.
 *   -EBUSY      A membership change is in progress.
 *   -EROFS, -ETIMEDOUT, -EINTR  As for huffle_remove().
 *
 * Thread: any; only the _async form from a callback.
 */
HUFFLE_EXPORT int huffle_transfer(struct huffle_node *node, const char *member);
HUFFLE_EXPORT int huffle_transfer_async(struct huffle_node *node,
					const char *member, huffle_cb cb,
					void *ctx);

/*
 * huffle_finish_upgrade - raises the cluster version after a rolling upgrade.
 *
 * Call it once all members run the new version. It enables the features that
 * older programs cannot handle, and those programs are refused from then on. It
 * cannot be undone. Succeeds if the cluster already has the newest version.
 *
 * Errors:
 *   -EHOSTDOWN        A member is not connected to the leader.
 *   -EPROTONOSUPPORT  A member still runs an older program.
 *   -EBUSY            A membership change is in progress.
 *   -EROFS, -ETIMEDOUT, -EINTR  As for huffle_remove().
 *
 * Thread: any; only the _async form from a callback.
 */
HUFFLE_EXPORT int huffle_finish_upgrade(struct huffle_node *node);
HUFFLE_EXPORT int huffle_finish_upgrade_async(struct huffle_node *node,
					      huffle_cb cb, void *ctx);

/* ---- Status ----------------------------------------------------------- */

/* A node's local view of itself and its cluster. */
struct huffle_status {
	uint64_t id;        /* This node's ID. */
	uint64_t leader_id; /* 0 if no leader is known. */
	/*
	 * As in a mount's .status: "leader", "follower", "unjoined", ... It is
	 * "stopped" during exit(3) and in a forked child.
	 */
	char state[32];
	char leader_address[256];
	uint64_t term;    /* The current Raft term. */
	uint64_t commit;  /* Index of the last entry known to be committed. */
	uint64_t applied; /* Index of the last entry visible to reads. */
	unsigned voters;
	unsigned voters_reachable; /* Including this node. */
	int has_quorum; /* Nonzero if a majority of the voters is reachable. */

	/* The fields below exist since version 0.2.0. */

	/* See huffle_finish_upgrade(). 0 while the node has no cluster. */
	unsigned cluster_version;
	unsigned newest_version; /* The highest that this library supports. */
	int is_learner;          /* Nonzero if this node is a learner. */

	/* The fields below exist since version 0.3.0. */

	int holds_lease; /* Nonzero while this node has a read lease. */
};

/*
 * huffle_status - fills `out` with the node's current status.
 *
 * Does not wait for the cluster, and works without a leader. The information is
 * at most one second old.
 *
 * Thread: any, also from a callback.
 */
HUFFLE_EXPORT void huffle_status(struct huffle_node *node,
				 struct huffle_status *out);

/*
 * The function behind the macro; see huffle_open_sized(). It fills `out_size`
 * bytes, and zeroes fields that this version of the library lacks.
 */
HUFFLE_EXPORT void huffle_status_sized(size_t out_size,
				       struct huffle_node *node,
				       struct huffle_status *out);
/* NOLINTNEXTLINE(readability-identifier-naming) */
#define huffle_status(...)                                                     \
	huffle_status_sized(sizeof(struct huffle_status), __VA_ARGS__)

/* A member of the cluster. Follow `next`: the struct's size may grow. */
struct huffle_member {
	struct huffle_member *next; /* NULL for the last one. */
	uint64_t id;                /* As in struct huffle_status. */
	char address[256];
	int is_reachable; /* From this node, which reaches itself. */
	/* Both flags are 0 while a new voter catches up. */
	int is_voter;
	int is_learner;
	/* The next three are 0 or "" until this node has reached the member. */
	int is_witness;
	char name[64];
	char release[32]; /* Of its library or daemon, such as "0.14.0". */
};

/*
 * huffle_members - lists the members of the cluster. Since version 0.14.0.
 *
 * Like huffle_status(), it gives this node's view, and works without a leader.
 * A member that falls silent becomes unreachable after five seconds. The list
 * has no particular order.
 *
 * @members  receives the first member, or NULL if this node has no cluster yet
 *           or was removed; unchanged on failure.
 *
 * Errors:
 *   -EROFS  The node has been stopped, as by exit(3).
 *
 * Owns: one free(3) of *members frees all members.
 * Thread: any, also from a callback.
 */
HUFFLE_EXPORT int huffle_members(struct huffle_node *node,
				 struct huffle_member **members);

/* ---- Backups ---------------------------------------------------------- */

/*
 * huffle_backup - writes a backup to a file. Since version 0.14.0.
 *
 * The backup is one linearizable read of the whole tree, with its owners, modes
 * and TTLs, for `huffctl snapshot restore`. Other calls continue meanwhile. The
 * call returns once the file is synced, however long that takes; only the wait
 * for the cluster is limited by request_timeout_ms.
 *
 * The file holds all values, secrets too, and is not encrypted. Create it with
 * the mode 0600.
 *
 * @fd  an empty regular file that is open for writing. Its position does not
 *      change. After an error, discard what the call has written.
 *
 * Errors, in addition to the common ones:
 *   -EINVAL  `fd` is not an empty regular file.
 *   -EBADFD  Writing or syncing the file failed, and errno says why. The node
 *            is not affected.
 *   -EINTR   The node is closing. Do not use it again. The close interrupts
 *            the copying, but not the wait for the cluster.
 *
 * Owns: the caller closes `fd`.
 * Thread: any, but not from a callback. There is no _async form.
 */
HUFFLE_EXPORT int huffle_backup(struct huffle_node *node, int fd);

#ifdef __cplusplus
}
#endif
