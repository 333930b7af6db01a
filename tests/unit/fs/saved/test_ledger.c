/* Tests the ledger, by opening its file again as the next daemon would. */
#include <sys/mman.h>
#include <sys/stat.h>

#include "fs/saved/ledger.h"
#include "store/base/check.h"
#include "tests/lib/test.h"

enum { MANY = 10000, HEADER_BYTES = 32 };

struct fixture {
	int fd;
	struct ledger *ledger;
};

static int set_up(void **state)
{
	struct fixture *f = check_calloc(1, sizeof(*f));

	f->fd = memfd_create("ledger", MFD_CLOEXEC);
	*state = f;
	return ledger_open(&f->ledger, f->fd);
}

static int tear_down(void **state)
{
	struct fixture *f = *state;
	int rv = close(f->fd);

	ledger_close(f->ledger);
	free(f);
	return rv;
}

#define FIXTURE struct fixture *f, set_up, tear_down

static int reopen(struct fixture *f)
{
	ledger_close(f->ledger);
	f->ledger = NULL;
	return ledger_open(&f->ledger, f->fd);
}

static void put(struct fixture *f, size_t *slot, uint64_t ino)
{
	ledger_put(f->ledger, slot,
		   &(struct saved){.kind = SAVED_PAGES, .pages.ino = ino});
}

static void patch(struct fixture *f, size_t at, uint8_t byte)
{
	assert_int_equal(pwrite(f->fd, &byte, 1, (off_t)at), 1);
}

/* Expects exactly the records with these inode numbers, which end with 0. */
static void expect(struct fixture *f, const uint64_t *inos)
{
	struct saved record = {0};

	assert_int_equal(reopen(f), 0);
	for (; *inos != 0; inos++) {
		assert_true(ledger_next(f->ledger, &record));
		assert_int_equal(record.pages.ino, *inos);
	}
	assert_false(ledger_next(f->ledger, &record));
}

TEST(records_keep_their_order_as_the_file_grows, FIXTURE)
{
	static uint64_t inos[MANY + 1];

	for (size_t i = 0; i < MANY; i++) {
		inos[i] = i + 1;
		put(f, &(size_t){0}, inos[i]);
	}
	expect(f, inos);
}

TEST(a_slot_is_replaced_dropped_and_used_again, FIXTURE)
{
	size_t slots[3] = {0};
	size_t dropped;

	for (size_t i = 0; i < 3; i++) {
		put(f, &slots[i], i + 1);
	}
	put(f, &slots[2], 9);
	dropped = slots[0];
	ledger_drop(f->ledger, &slots[0]);
	assert_int_equal(slots[0], 0);
	expect(f, (uint64_t[]){2, 9, 0});
	put(f, &slots[0], 7);
	assert_int_equal(slots[0], dropped);
	expect(f, (uint64_t[]){7, 2, 9, 0});
}

TEST(a_record_of_another_size_moves, FIXTURE)
{
	size_t slot = 0;

	ledger_put(f->ledger, &slot, &(struct saved){.kind = SAVED_POLL});
	put(f, &(size_t){0}, 1);
	put(f, &slot, 2);
	expect(f, (uint64_t[]){1, 2, 0});
}

TEST(an_unknown_kind_is_skipped, FIXTURE)
{
	size_t slot = 0;

	put(f, &slot, 1);
	put(f, &(size_t){0}, 2);
	patch(f, slot + 4, 200);
	expect(f, (uint64_t[]){2, 0});
}

/* A daemon was killed before it stored the size. */
TEST(an_unfinished_record_leaves_no_trace, FIXTURE)
{
	patch(f, HEADER_BYTES + 64, 1);
	assert_int_equal(reopen(f), 0);
	put(f, &(size_t){0}, 1);
	expect(f, (uint64_t[]){1, 0});
}

TEST(a_later_version_or_another_file_is_refused, FIXTURE)
{
	patch(f, 24, SAVED_VERSION + 1);
	assert_int_equal(reopen(f), -EOPNOTSUPP);
	patch(f, 16, 0);
	assert_int_equal(reopen(f), -EBADMSG);
}
