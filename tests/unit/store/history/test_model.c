/* Compares each kept tree of a random history with a record of it. */
#include "tests/lib/test.h"

#include <inttypes.h>

#include <xxhash.h>

#include "store/base/bytes.h"
#include "store/base/check.h"
#include "store/fsck/fsck.h"
#include "tests/lib/fixtures/history_fixture.h"
#include "tests/lib/fixtures/store_random.h"

enum { ENTRIES = 750, FILE_BYTES_MAX = 256 * 1024, FILES_MAX = 512 };

/* The hashes of a tree's contents, in the order of a walk; 0: not kept. */
struct contents {
	uint64_t hashes[FILES_MAX];
	size_t n;
};

static uint64_t mix(uint64_t hash, const void *bytes, size_t len)
{
	return XXH3_64bits_withSeed(bytes, len, hash + len);
}

static uint64_t hash_xattrs(struct store *store, const struct store_view *view,
			    uint64_t ino, uint64_t hash)
{
	static char names[STORE_XATTR_LIST_MAX];
	static char value[COMMAND_XATTR_MAX];
	const ssize_t len = store_listxattr(store, view, ino, names);

	assert_true(len >= 0);
	for (const char *name = names; name < names + len;
	     name += strlen(name) + 1) {
		const ssize_t n = store_getxattr(store, view, ino, name, value,
						 sizeof(value));

		assert_true(n >= 0);
		hash = mix(mix(hash, name, strlen(name)), value, (size_t)n);
	}
	return hash;
}

static uint64_t hash_tree(struct store *store, const struct store_view *view,
			  uint64_t ino, struct contents *contents)
{
	static char data[FILE_BYTES_MAX];
	struct store_dirent entry;
	struct store_dir *dir;
	struct inode inode;
	uint64_t hash;
	ssize_t n = 0;

	assert_int_equal(store_getattr(store, view, ino, &inode), 0);
	hash = hash_xattrs(store, view, ino, mix(0, &inode, sizeof(inode)));
	if (S_ISREG(inode.mode)) {
		n = store_read(store, view, ino, 0, data, sizeof(data), NULL);
		assert_true(contents->n < FILES_MAX && (n >= 0 || n == -EFBIG));
		contents->hashes[contents->n++] =
			n < 0 ? 0 : mix(0, data, (size_t)n);
		n = 0;
	} else if (S_ISLNK(inode.mode)) {
		assert_int_equal(store_readlink(store, view, ino, data), 0);
		n = (ssize_t)strlen(data);
	}
	assert_true(n >= 0);
	hash = mix(hash, data, (size_t)n);
	if (store_dir_open_in(store, view, ino, &dir) != 0) {
		return hash;
	}
	while (store_dir_next(dir, &entry) > 0) {
		hash = mix(hash + hash_tree(store, view, entry.ino, contents),
			   entry.name, entry.name_len);
		store_dir_pause(dir);
	}
	store_dir_close(dir);
	return hash;
}

struct model {
	struct store_fixture *f;
	struct store_random random;
	uint64_t revisions[ENTRIES];
	uint64_t hashes[ENTRIES];
	struct contents contents[ENTRIES];
	size_t n;
	uint64_t named[4]; /* 0: that point does not exist. */
	size_t compared;
	size_t in_gaps;
	bool has_lost; /* Pruning has reported a loss. */
};

static void record_tree(struct model *m)
{
	struct store *store = m->f->store;
	struct store_view *view = store_view_open(store);

	m->revisions[m->n] = store_revision(store);
	m->hashes[m->n] = hash_tree(store, view, ROOT, &m->contents[m->n]);
	m->n++;
	store_view_close(store, view);
}

static void apply_random(struct model *m)
{
	struct store_fixture *f = m->f;
	struct entry *entry;

	m->random.index = f->index;
	entry = random_entry(&m->random);
	f->index = entry->index;
	f->time_ns += 60 * SECOND_NS;
	if (entry->type == ENTRY_COMMAND) {
		struct bytes_writer w = bytes_writer_init(entry->data + 8, 8);

		bytes_put_u64(&w, (uint64_t)f->time_ns);
	}
	assert_int_equal(fixture_apply(f, entry), 0);
	random_learn(&m->random, f->results, f->n);
	record_tree(m);
}

static void toggle_point(struct model *m, size_t i)
{
	const char name[] = {(char)('a' + i), '\0'};

	assert_int_equal(point(m->f,
			       m->named[i] == 0 ? COMMAND_ADD_POINT
						: COMMAND_REMOVE_POINT,
			       name),
			 0);
	m->named[i] = m->named[i] == 0 ? m->f->results[0].value : 0;
}

static void compare_tree(struct model *m, const struct store_view *view,
			 size_t i, bool may_lack)
{
	struct contents found = {.n = 0};
	bool is_same =
		hash_tree(m->f->store, view, ROOT, &found) == m->hashes[i];

	for (size_t k = 0; k < found.n; k++) {
		is_same = is_same &&
			  (found.hashes[k] == m->contents[i].hashes[k] ||
			   (found.hashes[k] == 0 && may_lack));
	}
	if (!is_same) {
		fail_msg("revision %" PRIu64 " differs", m->revisions[i]);
	}
	m->compared++;
}

static void compare(struct model *m, struct history_status status)
{
	struct store *store = m->f->store;

	m->has_lost = m->has_lost || status.loss != HISTORY_LOSS_NONE;
	for (size_t i = 0; i < m->n; i++) {
		const uint64_t revision = m->revisions[i];
		struct history_event gap;
		const bool is_in_gap =
			event_at(m->f, revision, &gap) == -ENOMSG &&
			revision != gap.last;
		const bool is_due = status.horizon != 0 &&
				    revision >= status.horizon && !is_in_gap;
		bool is_named = false;
		struct store_view *view;
		int rv;

		for (size_t k = 0; k < ARRAY_SIZE(m->named); k++) {
			is_named = is_named || m->named[k] == revision;
		}
		m->in_gaps += is_in_gap;
		rv = history_view_open(store, revision, &view);
		assert_true(rv == 0 ||
			    (rv == -ENODATA && !is_due && !is_named));
		if (rv == 0 && (!is_due || is_named || m->in_gaps > 0 ||
				i % 7 == m->n % 7)) {
			compare_tree(m, view, i, m->has_lost && !is_named);
		}
		if (rv == 0) {
			store_view_close(store, view);
		}
	}
	assert_int_equal(fsck_verify(store), 0);
}

/* HISTORY_SEEDS=N tries more histories. */
TEST(every_kept_tree_is_as_it_was)
{
	const char *seeds = getenv("HISTORY_SEEDS");
	const uint64_t n_seeds = seeds == NULL ? 1 : strtoull(seeds, NULL, 10);

	for (uint64_t seed = 1; seed <= n_seeds; seed++) {
		struct model *m = check_calloc(1, sizeof(*m));
		struct store_random *r = &m->random;

		m->f = start(CLUSTER_VERSION_HISTORY);
		random_init(r, seed);
		while (m->n < ENTRIES) {
			apply_random(m);
			if (random_below(r, 20) == 0) {
				fixture_sweep(m->f);
			}
			if (random_below(r, 100) == 0) {
				toggle_point(m, random_below(r, 4));
			}
			if (random_below(r, 300) == 0) {
				(void)forget(m->f, m->revisions[m->n / 2] + 1);
			}
			if (m->n == ENTRIES / 3) {
				fixture_raise_version(
					m->f, CLUSTER_VERSION_REMOVED_FILES);
			}
			if (m->n == ENTRIES / 2) {
				fixture_raise_version(
					m->f, CLUSTER_VERSION_HISTORY_GAPS);
			}
			if (m->n % 75 == 0) {
				compare(m, prune(m->f));
				reopen(m->f,
				       (struct history_limits){
					       random_below(r, 5) * 4 * HOUR_MS,
					       MIB >> random_below(r, 4), 0});
				m->has_lost |=
					prune(m->f).loss != HISTORY_LOSS_NONE;
			}
		}
		assert_true(m->compared > 20);
		fixture_free(m->f);
		free(m);
	}
}

/* Makes one change of a few files, of which the first are the busiest. */
static void change_busy_file(struct model *m)
{
	static const char *const names[] = {"a", "b", "c", "d", "e", "f"};
	static uint8_t data[3 * BLOCK_SIZE];
	struct store_fixture *f = m->f;
	struct store_random *r = &m->random;
	const char *name = names[random_below(r, 1 + random_below(r, 6))];
	const size_t len =
		1 + random_below(r, sizeof(data) >> random_below(r, 6));
	const uint64_t choice = random_below(r, 12);
	struct inode file;

	memset(data, (int)m->n, len);
	if (store_lookup(f->store, NULL, ROOT, name, 1, &file) != 0) {
		(void)fixture_create(f, ROOT, name, name);
	} else if (choice < 5) {
		(void)fixture_write(f, file.ino, random_below(r, len), data,
				    len, choice == 0 ? COMMAND_REPLACE : 0);
	} else if (choice < 7) {
		(void)fixture_resize(f, file.ino, 2 * len);
	} else if (choice < 10) {
		(void)fixture_setxattr(f, file.ino, "user.a", data, len / 8, 0);
	} else if (choice < 11) {
		(void)fixture_unlink(f, ROOT, name);
	} else {
		(void)fixture_rename(f, ROOT, name, ROOT,
				     names[random_below(r, 2)], 0);
	}
	record_tree(m);
}

TEST(every_tree_beside_a_gap_is_as_it_was)
{
	const char *seeds = getenv("HISTORY_SEEDS");
	const uint64_t n_seeds = seeds == NULL ? 1 : strtoull(seeds, NULL, 10);

	for (uint64_t seed = 1; seed <= n_seeds; seed++) {
		struct model *m = check_calloc(1, sizeof(*m));
		struct store_random *r = &m->random;

		m->f = start(CLUSTER_VERSION_HISTORY_GAPS);
		random_init(r, seed);
		while (m->n < ENTRIES) {
			change_busy_file(m);
			m->f->time_ns +=
				random_below(r, 100) == 0 ? HOUR_NS : 0;
			if (random_below(r, 20) == 0) {
				fixture_sweep(m->f);
			}
			if (random_below(r, 100) == 0) {
				toggle_point(m, random_below(r, 4));
			}
			if (m->n % 150 == 0) {
				reopen(m->f,
				       (struct history_limits){
					       100 * HOUR_MS,
					       MIB >> random_below(r, 3), 0});
				compare(m, prune(m->f));
			}
		}
		assert_true(m->in_gaps > 20 && m->compared > 20);
		fixture_free(m->f);
		free(m);
	}
}
