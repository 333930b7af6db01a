/*
 * Stubs of the node and store functions that fs/ calls, with empty results.
 * They are for tests that do not depend on them; a test defines or wraps the
 * rest.
 */
#include <sys/stat.h>

#include "cluster/node/metrics.h"
#include "cluster/node/node.h"
#include "cluster/watch/watch.h"
#include "store/backup/writer.h"
#include "store/format/lockset.h"
#include "store/format/version.h"
#include "store/state/hold.h"
#include "store/store.h"
#include "tests/lib/test.h"

bool node_read_barrier(struct node *node, struct read_barrier *barrier)
{
	(void)node;
	(void)barrier;
	return true;
}

void node_defer_wakeup(struct node *node)
{
	(void)node;
}

void node_run_inline(struct node *node)
{
	(void)node;
}

uint64_t node_read_barrier_count(struct node *node)
{
	(void)node;
	return 0;
}

bool node_run_after(struct node *node, void (*cb)(void *arg), void *arg)
{
	(void)node;
	(void)cb;
	(void)arg;
	return false;
}

void node_cancel(struct node *node, uint64_t request_id, bool abandon)
{
	(void)node;
	(void)request_id;
	(void)abandon;
}

uint64_t node_new_request_id(struct node *node)
{
	(void)node;
	return 1;
}

void node_report_corruption(struct node *node)
{
	(void)node;
	fail(); /* The stubs never return corrupt data. */
}

uint64_t node_take_ino(struct node *node)
{
	(void)node;
	return 0;
}

struct store *node_store(struct node *node)
{
	(void)node;
	return NULL;
}

uint64_t node_check_index(struct node *node)
{
	(void)node;
	return 0;
}

int node_check_local_tree(struct node *node)
{
	(void)node;
	return 0;
}

bool node_may_read_stale(struct node *node)
{
	(void)node;
	return false;
}

void node_begin_stale_reads(struct node *node)
{
	(void)node;
}

bool node_reads_stale(struct node *node)
{
	(void)node;
	return false;
}

const char *node_state_name(enum node_state state)
{
	(void)state;
	return "leader";
}

unsigned node_members(struct node *node,
		      struct node_member out[NODE_MEMBERS_MAX])
{
	(void)node;
	(void)out;
	return 0;
}

void node_metrics(struct node *node, struct node_metrics *out)
{
	(void)node;
	*out = (struct node_metrics){0};
}

void node_change_members(struct node *node, const struct node_change *change)
{
	(void)node;
	(void)change;
}

bool node_is_own_session(struct node *node, uint64_t session)
{
	(void)node;
	(void)session;
	return true;
}

int node_wait_serving(struct node *node, unsigned timeout_ms)
{
	(void)node;
	(void)timeout_ms;
	return 0;
}

struct watch *node_watch(struct node *node)
{
	(void)node;
	return NULL;
}

struct watcher *watcher_open(struct watch *watch, uint64_t from,
			     void (*ready_cb)(void *ctx), void *ctx)
{
	(void)watch;
	(void)from;
	(void)ready_cb;
	(void)ctx;
	return NULL;
}

bool watcher_next(struct watcher *watcher, struct watch_item *out)
{
	(void)watcher;
	(void)out;
	return false;
}

void watcher_close(struct watcher *watcher)
{
	(void)watcher;
}

void watcher_set_offline(struct watcher *watcher)
{
	(void)watcher;
}

void node_leave(struct node *node)
{
	(void)node;
}

void node_halt(struct node *node, struct node_memory *out)
{
	(void)node;
	*out = (struct node_memory){0};
}

int store_session(struct store *store, uint64_t session, uint64_t *last_seq)
{
	(void)store;
	(void)session;
	*last_seq = 0;
	return 0;
}

int store_lock_held_by_others(struct store *store, uint64_t ino,
			      const struct store_lock *range)
{
	(void)store;
	(void)ino;
	(void)range;
	return 0;
}

int store_lock_test(struct store *store, uint64_t ino,
		    const struct store_lock *want, struct store_lock *out)
{
	(void)store;
	(void)ino;
	(void)want;
	(void)out;
	return 0;
}

int store_lock_read(struct store *store, uint64_t ino, struct lockset *out)
{
	(void)store;
	(void)ino;
	*out = (struct lockset){0};
	return 0;
}

int store_lock_is_waiting(struct store *store, uint64_t ino, uint64_t session,
			  uint64_t seq)
{
	(void)store;
	(void)ino;
	(void)session;
	(void)seq;
	return 0;
}

int store_lock_usage(struct store *store, struct store_lock_usage *out)
{
	(void)store;
	(void)out;
	return -EIO;
}

int store_lock_weight(struct store *store, uint64_t ino)
{
	(void)store;
	(void)ino;
	return 0;
}

int store_lock_list(struct store *store,
		    bool (*cb)(void *ctx, uint64_t ino,
			       const struct store_lock *lock, bool waiting),
		    void *ctx)
{
	(void)store;
	(void)cb;
	(void)ctx;
	return -EIO;
}

int store_sessions(struct store *store, struct store_session_info *out,
		   size_t *n)
{
	(void)store;
	(void)out;
	(void)n;
	return -EIO;
}

int store_read_revision(struct store *store, uint64_t *out)
{
	(void)store;
	*out = 0;
	return 0;
}

unsigned store_cluster_version(const struct store *store)
{
	(void)store;
	return CLUSTER_VERSION_NEWEST;
}

struct settings store_settings(const struct store *store)
{
	(void)store;
	return (struct settings){0};
}

int store_lock_fence(struct store *store, uint64_t ino, uint64_t *fence)
{
	(void)store;
	(void)ino;
	*fence = 0;
	return -EIO;
}

int store_expiry(struct store *store, const struct store_view *view,
		 uint64_t ino, struct record_expiry *out)
{
	(void)store;
	(void)view;
	(void)ino;
	(void)out;
	return -EIO;
}

uint64_t store_orphan_revision(struct store *store, uint64_t ino)
{
	(void)store;
	return ino;
}

uint64_t store_install_count(const struct store *store)
{
	(void)store;
	return 0;
}

struct store_view *store_view_open(struct store *store)
{
	(void)store;
	return NULL;
}

struct store_view *store_view_ref(struct store_view *view)
{
	return view;
}

void store_view_close(struct store *store, struct store_view *view)
{
	(void)store;
	(void)view;
}

int store_lookup(struct store *store, const struct store_view *view,
		 uint64_t parent, const char *name, size_t name_len,
		 struct inode *out)
{
	(void)store;
	(void)view;
	(void)parent;
	(void)name;
	(void)name_len;
	(void)out;
	return -ENOENT;
}

int store_getattr(struct store *store, const struct store_view *view,
		  uint64_t ino, struct inode *out)
{
	(void)store;
	(void)view;
	*out = (struct inode){.ino = ino, .mode = S_IFREG | 0644};
	return 0;
}

int store_readlink(struct store *store, const struct store_view *view,
		   uint64_t ino, char out[COMMAND_TARGET_MAX + 1])
{
	(void)store;
	(void)view;
	(void)ino;
	(void)out;
	return -EINVAL; /* Everything is a file. */
}

/* The signature is store.h's. NOLINTNEXTLINE(readability-function-size) */
ssize_t store_read(struct store *store, const struct store_view *view,
		   uint64_t ino, uint64_t offset, void *buf, size_t len,
		   uint64_t *size)
{
	(void)store;
	(void)view;
	(void)ino;
	(void)offset;
	(void)buf;
	(void)len;
	*size = 0;
	return 0;
}

int store_dir_open(struct store *store, uint64_t ino, struct store_dir **out)
{
	(void)store;
	(void)ino;
	*out = NULL;
	return -ENOENT;
}

int store_dir_open_in(struct store *store, const struct store_view *view,
		      uint64_t ino, struct store_dir **out)
{
	(void)view;
	return store_dir_open(store, ino, out);
}

int store_name(struct store *store, const struct store_view *view, uint64_t ino,
	       struct store_name *out)
{
	(void)store;
	(void)view;
	(void)ino;
	(void)out;
	return -ENOENT;
}

int store_dir_open_with(struct store *store, struct store_view *view,
			uint64_t ino, struct store_dir **out)
{
	return store_dir_open_in(store, view, ino, out);
}

int store_dir_next(struct store_dir *dir, struct store_dirent *out)
{
	(void)dir;
	(void)out;
	return 0;
}

int store_dir_seek_name(struct store_dir *dir, const char *name,
			size_t name_len)
{
	(void)dir;
	(void)name;
	(void)name_len;
	return 0;
}

void store_dir_pause(struct store_dir *dir)
{
	(void)dir;
}

void store_dir_close(struct store_dir *dir)
{
	(void)dir;
}

int store_xattr_check(const char *name, size_t len)
{
	(void)name;
	(void)len;
	return 0;
}

bool store_xattr_is_trusted(const char *name)
{
	(void)name;
	return false;
}

ssize_t store_getxattr(struct store *store, const struct store_view *view,
		       uint64_t ino, const char *name, void *buf, size_t size)
{
	(void)store;
	(void)view;
	(void)ino;
	(void)name;
	(void)buf;
	(void)size;
	return -ENODATA;
}

ssize_t store_listxattr(struct store *store, const struct store_view *view,
			uint64_t ino, char buf[STORE_XATTR_LIST_MAX])
{
	(void)store;
	(void)view;
	(void)ino;
	(void)buf;
	return 0;
}

void store_usage(struct store *store, struct store_usage *out)
{
	(void)store;
	*out = (struct store_usage){0};
}

int backup_writer_open(struct backup_writer **out, struct store *store,
		       uint64_t cluster_id)
{
	(void)out;
	(void)store;
	(void)cluster_id;
	return -EIO;
}

ssize_t backup_writer_read(struct backup_writer *writer, void *buf, size_t len)
{
	(void)writer;
	(void)buf;
	(void)len;
	return -EIO;
}

void backup_writer_close(struct backup_writer *writer)
{
	(void)writer;
}

int hold_set(struct store *store, uint64_t revision, uint64_t owner,
	     int64_t now_ns)
{
	(void)store;
	(void)revision;
	(void)owner;
	(void)now_ns;
	return -EIO;
}
