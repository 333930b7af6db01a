/* The declarations of cluster/huffleraft.h in release 0.3.0. Never change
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
};
struct huffle_node;
enum huffle_read_mode {
	HUFFLE_READ_QUORUM = 0,
	HUFFLE_READ_LEASE = 1,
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
