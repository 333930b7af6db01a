/* The declarations of cluster/huffleraft.h in release 0.10.0. Never change
 * them. */
#pragma once

#include <stddef.h>
#include <stdint.h>
#ifdef __cplusplus
extern "C" {
#endif
#define HUFFLE_EXPORT __attribute__((visibility("default")))
enum {
	HUFFLE_KEY_MAX = 4095,
	HUFFLE_VALUE_MAX = 1024 * 1024,
	HUFFLE_ERROR_MAX = 512,
	HUFFLE_LIST_MAX = 1000,
	HUFFLE_STEPS_MAX = 128,
};
struct huffle_node;
enum huffle_read_mode {
	HUFFLE_READ_QUORUM = 0,
	HUFFLE_READ_LEASE = 1,
};
enum huffle_log_level {
	HUFFLE_LOG_ERROR = 1,
	HUFFLE_LOG_WARNING = 2,
	HUFFLE_LOG_INFO = 3,
	HUFFLE_LOG_DEBUG = 4,
};
struct huffle_config {
	const char *data_dir;
	const char *name;
	const char *listen;
	const char *advertise;
	int bootstrap;
	const char *join;
	const void *token;
	size_t token_len;
	int insecure;
	unsigned request_timeout_ms;
	unsigned election_timeout_ms;
	unsigned heartbeat_ms;
	uint64_t value_max_bytes;
	uint64_t disk_reserve_bytes;
	int log_fd;
	uint64_t quota_bytes;
	uint64_t max_inodes;
	const char *token_file;
	const char *accepted_token_file;
	const char *cert_file;
	const char *key_file;
	const char *trusted_ca_file;
	unsigned bootstrap_expect;
	int learner;
	uint64_t read_mode;
	int64_t history_retention_ms;
	uint64_t history_bytes;
	uint32_t log_level;
	uint32_t key_uid;
	uint32_t key_gid;
	uint32_t key_mode;
};
HUFFLE_EXPORT int huffle_open(struct huffle_node **out,
			      const struct huffle_config *config, char *error);
HUFFLE_EXPORT int huffle_open_sized(size_t config_size,
				    struct huffle_node **out,
				    const struct huffle_config *config,
				    char *error);
/* NOLINTNEXTLINE(readability-identifier-naming) */
#define huffle_open(...)                                                       \
	huffle_open_sized(sizeof(struct huffle_config), __VA_ARGS__)
HUFFLE_EXPORT int huffle_wait(struct huffle_node *node, unsigned timeout_ms);
HUFFLE_EXPORT void huffle_explain(struct huffle_node *node, char *reason);
HUFFLE_EXPORT void huffle_close(struct huffle_node *node);
typedef void (*huffle_cb)(void *ctx, int status);
typedef void (*huffle_get_cb)(void *ctx, int status, const void *value,
			      size_t len);
HUFFLE_EXPORT int huffle_set(struct huffle_node *node, const char *key,
			     const void *value, size_t len);
HUFFLE_EXPORT int huffle_set_async(struct huffle_node *node, const char *key,
				   const void *value, size_t len, huffle_cb cb,
				   void *ctx);
HUFFLE_EXPORT int huffle_get(struct huffle_node *node, const char *key,
			     void **value, size_t *len);
HUFFLE_EXPORT int huffle_get_async(struct huffle_node *node, const char *key,
				   huffle_get_cb cb, void *ctx);
HUFFLE_EXPORT int huffle_delete(struct huffle_node *node, const char *key);
HUFFLE_EXPORT int huffle_delete_async(struct huffle_node *node, const char *key,
				      huffle_cb cb, void *ctx);
HUFFLE_EXPORT int huffle_rmdir(struct huffle_node *node, const char *directory);
HUFFLE_EXPORT int huffle_rmdir_async(struct huffle_node *node,
				     const char *directory, huffle_cb cb,
				     void *ctx);
enum huffle_type {
	HUFFLE_TYPE_VALUE = 1,
	HUFFLE_TYPE_DIRECTORY = 2,
	HUFFLE_TYPE_OTHER = 3,
};
struct huffle_entry {
	struct huffle_entry *next;
	uint64_t revision;
	enum huffle_type type;
	char name[256];
};
typedef void (*huffle_list_cb)(void *ctx, int status,
			       const struct huffle_entry *entries);
HUFFLE_EXPORT int huffle_list(struct huffle_node *node, const char *directory,
			      const char *after, unsigned limit,
			      struct huffle_entry **entries);
HUFFLE_EXPORT int huffle_list_async(struct huffle_node *node,
				    const char *directory, const char *after,
				    unsigned limit, huffle_list_cb cb,
				    void *ctx);
typedef void (*huffle_revision_cb)(void *ctx, int status, uint64_t revision);
typedef void (*huffle_get_rev_cb)(void *ctx, int status, const void *value,
				  size_t len, uint64_t revision);
HUFFLE_EXPORT int huffle_revision(struct huffle_node *node, uint64_t *revision);
HUFFLE_EXPORT int huffle_revision_async(struct huffle_node *node,
					huffle_revision_cb cb, void *ctx);
HUFFLE_EXPORT int huffle_get_rev(struct huffle_node *node, const char *key,
				 void **value, size_t *len, uint64_t *revision);
HUFFLE_EXPORT int huffle_get_rev_async(struct huffle_node *node,
				       const char *key, huffle_get_rev_cb cb,
				       void *ctx);
enum huffle_step_op {
	HUFFLE_IF_REVISION = 1,
	HUFFLE_IF_VALUE = 2,
	HUFFLE_IF_EXISTS = 3,
	HUFFLE_IF_ABSENT = 4,
	HUFFLE_PUT = 5,
	HUFFLE_DELETE = 6,
};
struct huffle_step {
	enum huffle_step_op op;
	int ephemeral;
	const char *key;
	const void *value;
	size_t len;
	uint64_t revision;
	uint64_t ttl_ms;
};
typedef void (*huffle_txn_cb)(void *ctx, int status, uint64_t revision,
			      size_t failed);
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
HUFFLE_EXPORT int huffle_set_ttl(struct huffle_node *node, const char *key,
				 uint64_t ttl_ms);
HUFFLE_EXPORT int huffle_set_ttl_async(struct huffle_node *node,
				       const char *key, uint64_t ttl_ms,
				       huffle_cb cb, void *ctx);
struct huffle_watcher;
enum huffle_event_op {
	HUFFLE_EVENT_CREATE = 1,
	HUFFLE_EVENT_MODIFY = 2,
	HUFFLE_EVENT_ATTRIB = 3,
	HUFFLE_EVENT_DELETE = 4,
	HUFFLE_EVENT_MOVED_FROM = 5,
	HUFFLE_EVENT_MOVED_TO = 6,
	HUFFLE_EVENT_GAP = 7,
	HUFFLE_EVENT_OFFLINE = 8,
	HUFFLE_EVENT_ONLINE = 9,
};
struct huffle_event {
	uint64_t revision;
	enum huffle_event_op op;
	enum huffle_type type;
	char key[HUFFLE_KEY_MAX + 1];
};
typedef void (*huffle_watch_cb)(void *ctx, int status,
				struct huffle_watcher *watcher);
HUFFLE_EXPORT int huffle_watch(struct huffle_node *node, const char *key,
			       uint64_t from, struct huffle_watcher **out);
HUFFLE_EXPORT int huffle_watch_async(struct huffle_node *node, const char *key,
				     uint64_t from, huffle_watch_cb cb,
				     void *ctx);
HUFFLE_EXPORT int huffle_watch_next_sized(size_t event_size,
					  struct huffle_watcher *watcher,
					  unsigned timeout_ms,
					  struct huffle_event *event);
/* NOLINTNEXTLINE(readability-identifier-naming) */
#define huffle_watch_next(...)                                                 \
	huffle_watch_next_sized(sizeof(struct huffle_event), __VA_ARGS__)
HUFFLE_EXPORT int huffle_watch_fd(struct huffle_watcher *watcher);
HUFFLE_EXPORT void huffle_watch_stop(struct huffle_watcher *watcher);
HUFFLE_EXPORT void huffle_watch_close(struct huffle_watcher *watcher);
HUFFLE_EXPORT int huffle_join(struct huffle_node *node, const char *address);
HUFFLE_EXPORT int huffle_join_async(struct huffle_node *node,
				    const char *address, huffle_cb cb,
				    void *ctx);
HUFFLE_EXPORT int huffle_join_learner(struct huffle_node *node,
				      const char *address);
HUFFLE_EXPORT int huffle_join_learner_async(struct huffle_node *node,
					    const char *address, huffle_cb cb,
					    void *ctx);
HUFFLE_EXPORT int huffle_promote(struct huffle_node *node, const char *member);
HUFFLE_EXPORT int huffle_promote_async(struct huffle_node *node,
				       const char *member, huffle_cb cb,
				       void *ctx);
HUFFLE_EXPORT int huffle_remove(struct huffle_node *node, const char *member);
HUFFLE_EXPORT int huffle_remove_async(struct huffle_node *node,
				      const char *member, huffle_cb cb,
				      void *ctx);
HUFFLE_EXPORT int huffle_transfer(struct huffle_node *node, const char *member);
HUFFLE_EXPORT int huffle_transfer_async(struct huffle_node *node,
					const char *member, huffle_cb cb,
					void *ctx);
HUFFLE_EXPORT int huffle_finish_upgrade(struct huffle_node *node);
HUFFLE_EXPORT int huffle_finish_upgrade_async(struct huffle_node *node,
					      huffle_cb cb, void *ctx);
struct huffle_status {
	uint64_t id;
	uint64_t leader_id;
	char state[32];
	char leader_address[256];
	uint64_t term;
	uint64_t commit;
	uint64_t applied;
	unsigned voters;
	unsigned voters_reachable;
	int has_quorum;
	unsigned cluster_version;
	unsigned newest_version;
	int is_learner;
	int holds_lease;
};
HUFFLE_EXPORT void huffle_status(struct huffle_node *node,
				 struct huffle_status *out);
HUFFLE_EXPORT void huffle_status_sized(size_t out_size,
				       struct huffle_node *node,
				       struct huffle_status *out);
/* NOLINTNEXTLINE(readability-identifier-naming) */
#define huffle_status(...)                                                     \
	huffle_status_sized(sizeof(struct huffle_status), __VA_ARGS__)
#ifdef __cplusplus
}
#endif
