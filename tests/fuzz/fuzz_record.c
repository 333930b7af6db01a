/*
 * Fuzzes the record, lockset and history decoders. An accepted record must
 * re-encode to the same bytes. The first input byte selects the decoder.
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "store/base/bytes.h"
#include "store/base/check.h"
#include "store/format/history.h"
#include "store/format/lockset.h"
#include "tests/fuzz/fuzz.h"

static void compare(const uint8_t *again, size_t again_len, const uint8_t *buf,
		    size_t len)
{
	CHECK(again_len == len);
	CHECK(len == 0 || memcmp(again, buf, len) == 0);
	fuzz_accept();
}

static int on_state(const uint8_t *buf, size_t len)
{
	uint8_t again[RECORD_STATE_MAX];
	struct record_state state;
	int rv = record_state_decode(&state, buf, len);

	if (rv == 0) {
		compare(again, record_state_encode(&state, again), buf, len);
	}
	return rv;
}

static int on_inode(const uint8_t *buf, size_t len)
{
	static uint8_t again[RECORD_INODE_MAX];
	struct record_inode inode;
	int rv = record_inode_decode(&inode, 7, buf, len);

	if (rv == 0) {
		CHECK(inode.attr.ino == 7);
		CHECK(record_type_is_known(inode.attr.mode));
		compare(again, record_inode_encode(&inode, again), buf, len);
	}
	return rv;
}

static int on_dentry(const uint8_t *buf, size_t len)
{
	uint8_t again[RECORD_DENTRY_LEN];
	struct record_dentry dentry;
	int rv = record_dentry_decode(&dentry, buf, len);

	if (rv == 0) {
		CHECK((dentry.type & ~(uint32_t)S_IFMT) == 0);
		record_dentry_encode(&dentry, again);
		compare(again, sizeof(again), buf, len);
	}
	return rv;
}

static int on_xattrs(const uint8_t *buf, size_t len)
{
	uint8_t again[RECORD_XATTRS_LEN];
	struct record_xattrs xattrs;
	int rv = record_xattrs_decode(&xattrs, buf, len);

	if (rv == 0) {
		CHECK(xattrs.list_len <= STORE_XATTR_LIST_MAX);
		record_xattrs_encode(&xattrs, again);
		compare(again, sizeof(again), buf, len);
	}
	return rv;
}

static int on_expiry(const uint8_t *buf, size_t len)
{
	uint8_t again[RECORD_EXPIRY_MAX];
	struct record_expiry expiry;
	int rv = record_expiry_decode(&expiry, buf, len);

	if (rv == 0) {
		compare(again, record_expiry_encode(&expiry, again), buf, len);
	}
	return rv;
}

static int on_session(const uint8_t *buf, size_t len)
{
	uint8_t again[RECORD_SESSION_LEN];
	struct record_session session;
	int rv = record_session_decode(&session, buf, len);

	if (rv == 0) {
		record_session_encode(&session, again);
		compare(again, sizeof(again), buf, len);
	}
	return rv;
}

static int on_results(const uint8_t *buf, size_t len)
{
	uint8_t again[RECORD_RESULTS_MAX];
	struct record_results results;
	const uint64_t seq = 3 * RESULTS_PER_RECORD + 5;
	int rv = record_results_decode(&results, seq, buf, len);
	uint32_t i;

	(void)record_results_appendable(buf, len, seq, seq);
	if (rv == 0) {
		for (i = 0; i < results.n; i++) {
			CHECK(results.results[i].seq / RESULTS_PER_RECORD == 3);
		}
		compare(again, record_results_encode(&results, again), buf,
			len);
	}
	return rv;
}

static void granted(void *ctx, const struct lockset_waiter *)
{
	(*(size_t *)ctx)++;
}

/*
 * Checks that granting locks in a decoded set gives a set that decodes again.
 */
static void use_lockset(struct lockset *set)
{
	size_t waiting = set->n_waiting;
	size_t weight = lockset_weight(set);
	struct lockset second;
	size_t n = 0;
	uint8_t *buf;

	lockset_grant(set, granted, &n);
	CHECK(n + set->n_waiting == waiting);
	CHECK(lockset_weight(set) <= weight);
	if (lockset_len(set) == 0) {
		return;
	}
	buf = check_malloc(lockset_len(set));
	lockset_encode(set, buf);
	CHECK(lockset_decode(&second, buf, lockset_len(set)) == 0);
	lockset_fini(&second);
	free(buf);
}

static int on_lockset(const uint8_t *buf, size_t len)
{
	struct lockset set;
	uint8_t *again;
	int rv = lockset_decode(&set, buf, len);

	if (rv == 0) {
		CHECK(lockset_weight(&set) <= LOCKSET_WEIGHT_MAX);
		again = check_malloc(lockset_len(&set));
		lockset_encode(&set, again);
		compare(again, lockset_len(&set), buf, len);
		free(again);
		use_lockset(&set);
	}
	lockset_fini(&set);
	return rv;
}

static int on_undo_key(const uint8_t *buf, size_t len)
{
	struct key key = {.len = MIN(len, sizeof(key.bytes))};
	enum family family;
	struct key of;
	uint64_t tag;
	int rv;

	memcpy(key.bytes, buf, key.len);
	rv = key_undo_decode(&key, &family, &of, &tag);
	if (rv == 0) {
		len = key.len;
		key_undo(&key, family, &of, tag);
		compare(key.bytes, key.len, buf, len);
	}
	return rv;
}

static int on_event(const uint8_t *buf, size_t len)
{
	uint8_t again[HISTORY_EVENT_MAX];
	struct history_event event;
	int rv = history_event_decode(&event, 100, buf, len);

	if (rv == 0) {
		CHECK(event.first > 0 && event.first <= 100);
		compare(again, history_event_encode(&event, again), buf, len);
	}
	return rv;
}

static int on_recording(const uint8_t *buf, size_t len)
{
	uint8_t again[HISTORY_RECORDING_LEN];
	struct history_recording recording;
	int rv = history_recording_decode(&recording, buf, len);

	if (rv == 0) {
		history_recording_encode(&recording, again);
		compare(again, sizeof(again), buf, len);
	}
	return rv;
}

static int on_kept(const uint8_t *buf, size_t len)
{
	struct history_kept kept;
	size_t again_len;
	uint8_t *again;
	int rv = history_kept_decode(&kept, buf, len);

	if (rv == 0) {
		again = history_kept_encode(&kept, &again_len);
		compare(again, again_len, buf, len);
		free(again);
	}
	free(kept.hours);
	return rv;
}

static int on_ages(const uint8_t *buf, size_t len)
{
	struct history_ages ages;
	size_t again_len;
	uint8_t *again;
	int rv = history_ages_decode(&ages, buf, len);

	if (rv == 0) {
		again = history_ages_encode(&ages, &again_len);
		compare(again, again_len, buf, len);
		free(again);
	}
	free(ages.marks);
	return rv;
}

static int on_points(const uint8_t *buf, size_t len)
{
	struct history_points points;
	size_t again_len;
	uint8_t *again;
	int rv = history_points_decode(&points, buf, len);

	if (rv == 0) {
		again = history_points_encode(&points, &again_len);
		compare(again, again_len, buf, len);
		free(again);
	}
	return rv;
}

static int on_holds(const uint8_t *buf, size_t len)
{
	struct history_holds holds;
	uint8_t again[sizeof(holds)];
	int rv = history_holds_decode(&holds, buf, len);

	if (rv == 0) {
		compare(again, history_holds_encode(&holds, again), buf, len);
	}
	return rv;
}

static int (*const decoders[])(const uint8_t *buf, size_t len) = {
	on_state,     on_inode,   on_dentry, on_xattrs,   on_session,
	on_results,   on_lockset, on_expiry, on_undo_key, on_event,
	on_recording, on_kept,    on_points, on_ages,     on_holds,
};

void fuzz_one(const uint8_t *data, size_t size)
{
	size_t len = size == 0 ? 0 : size - 1;
	uint8_t *buf = fuzz_copy(data + (size == 0 ? 0 : 1), len);
	int rv = 0;

	if (size > 0) {
		rv = decoders[data[0] % ARRAY_SIZE(decoders)](buf, len);
	}
	CHECK(rv == 0 || rv == -EBADMSG);
	free(buf);
}

/* ---- Seeds ------------------------------------------------------------ */

static void seed(const char *name, uint8_t which, const void *record,
		 size_t len)
{
	uint8_t input[1024];

	CHECK(len < sizeof(input));
	input[0] = which;
	memcpy(input + 1, record, len);
	fuzz_seed(name, input, len + 1);
}

static void seed_inodes(void)
{
	static const struct {
		const char *name;
		uint32_t mode;
		uint64_t size;
	} kinds[] = {
		{"file", S_IFREG | 0644, 5},
		{"large", S_IFREG | 0600, 5000},
		{"directory", S_IFDIR | 0755, 0},
		{"link", S_IFLNK | 0777, 5},
		{"fifo", S_IFIFO | 0644, 0},
	};
	static uint8_t out[RECORD_INODE_MAX];
	size_t i;

	for (i = 0; i < ARRAY_SIZE(kinds); i++) {
		struct record_inode inode = {
			.attr = {.ino = 7,
				 .mode = kinds[i].mode,
				 .nlink = 1,
				 .size = kinds[i].size,
				 .change = 9,
				 .revision = 7,
				 .mod_uid = STORE_UID_UNKNOWN},
			.data = (const uint8_t *)"where",
		};

		seed(kinds[i].name, 1, out, record_inode_encode(&inode, out));
	}
}

static void seed_lockset(void)
{
	static const struct store_lock range = {.session = 3,
						.owner = 1,
						.start = 10,
						.end = 20,
						.kind = LOCK_KIND_POSIX,
						.type = LOCK_TYPE_EXCLUSIVE};
	struct lockset_waiter waiter = {.lock = range, .seq = 8};
	struct lockset set = {0};
	uint8_t out[512];

	(void)lockset_put(&set, &range);
	waiter.lock.session = 4;
	lockset_enqueue(&set, &waiter);
	lockset_encode(&set, out);
	seed("locks", 6, out, lockset_len(&set));
	lockset_fini(&set);
}

static void seed_history(void)
{
	static const struct history_points points = {
		9, 3, 2, {{4, 1000, "a"}, {7, 2000, "before-upgrade"}}};
	const struct history_event event = {
		.event = {.revision = 100,
			  .op = EVENT_MODIFY,
			  .type = S_IFREG,
			  .path = "a/b",
			  .path_len = 3},
		.first = 99,
		.last = 101,
	};
	const struct history_recording recording = {3, 1000, 500};
	struct history_hour hour = {5, 1000, 2000};
	const struct history_kept kept = {8, 10, 100, 50, 20, 1, &hour, {0}};
	struct history_mark mark = {5, 1000};
	const struct history_ages ages = {9, 8, 1, 2, 1, 7, 1, &mark};
	uint8_t out[HISTORY_EVENT_MAX];
	uint8_t *record;
	struct key undo;
	struct key key;
	size_t len;

	key_block(&key, 7, 1);
	key_undo(&undo, FAMILY_DATA, &key, 9);
	seed("undo_key", 8, undo.bytes, undo.len);
	seed("event", 9, out, history_event_encode(&event, out));
	history_recording_encode(&recording, out);
	seed("recording", 10, out, HISTORY_RECORDING_LEN);
	record = history_kept_encode(&kept, &len);
	seed("kept", 11, record, len);
	free(record);
	record = history_points_encode(&points, &len);
	seed("points", 12, record, len);
	free(record);
	record = history_ages_encode(&ages, &len);
	seed("ages", 13, record, len);
	free(record);
}

void fuzz_make_seeds(void)
{
	struct record_state state = {1, 1, 17, 100, 3, 9, 2, {{0}}};
	const struct record_expiry expiry = {30000, 4, 1, 1000};
	const struct record_dentry dentry = {17, S_IFREG};
	const struct record_xattrs xattrs = {1, 7, 16};
	const struct record_session session = {
		.node_id = 4, .last_seq = 70, .ranges = {{100, 16}}};
	const struct record_results results = {
		.n = 2, .results = {{192, 0, 17, 0}, {193, -2, 0, 5}}};
	uint8_t out[RECORD_RESULTS_MAX];

	seed("state", 0, out, record_state_encode(&state, out));
	state.settings.plus_one[SETTING_MAX_INODES] = 100;
	seed("settings", 0, out, record_state_encode(&state, out));
	record_dentry_encode(&dentry, out);
	seed("dentry", 2, out, RECORD_DENTRY_LEN);
	record_xattrs_encode(&xattrs, out);
	seed("xattrs", 3, out, RECORD_XATTRS_LEN);
	record_session_encode(&session, out);
	seed("session", 4, out, RECORD_SESSION_LEN);
	seed("results", 5, out, record_results_encode(&results, out));
	seed("expiry", 7, out, record_expiry_encode(&expiry, out));
	seed_inodes();
	seed_lockset();
	seed_history();
}
