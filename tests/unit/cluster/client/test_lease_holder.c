/*
 * Tests a reader that checks the lease while the loop changes it. The simulator
 * tests the protocol, but it has only one thread.
 */
#include <signal.h>
#include <sys/mman.h>

#include "cluster/client/lease_holder.h"
#include "store/base/check.h"
#include "tests/lib/test.h"

enum { NOW_MS = 1000, TERM = 7, SEEN = 50 };

/* Its field `seen` begins a page, so that the load of that field can trap. */
static struct lease_holder *holder;
static size_t page_bytes;

static int protect_seen(int protection)
{
	return mprotect((char *)holder + offsetof(struct lease_holder, seen),
			page_bytes, protection);
}

static void begin_next_term(int)
{
	assert_on_loop();
	CHECK(protect_seen(PROT_READ | PROT_WRITE) == 0);
	lease_holder_set_term(holder, TERM + 1);
}

TEST(a_lease_does_not_cover_a_read_during_a_change_of_term)
{
	const struct sigaction action = {.sa_handler = begin_next_term};
	struct sigaction before;
	char *pages;
	bool covers;

	thread_become_loop();
	page_bytes = (size_t)sysconf(_SC_PAGESIZE);
	pages = mmap(NULL, 2 * page_bytes, PROT_READ | PROT_WRITE,
		     MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
	assert_true(pages != MAP_FAILED);
	holder = (void *)(pages + page_bytes -
			  offsetof(struct lease_holder, seen));
	lease_holder_set_term(holder, TERM);
	lease_holder_ask(holder, NOW_MS);
	(void)lease_holder_raise_seen(holder, SEEN);
	lease_holder_accept(holder, TERM, NOW_MS, NOW_MS);
	assert_true(lease_holder_covers(holder, SEEN, NOW_MS));
	assert_false(lease_holder_covers(holder, SEEN - 1, NOW_MS));
	assert_false(lease_holder_covers(holder, SEEN, NOW_MS + LEASE_HOLD_MS));

	/* The reader gets the old term's expiry, and the new term's `seen`. */
	assert_int_equal(sigaction(SIGSEGV, &action, &before), 0);
	assert_int_equal(protect_seen(PROT_NONE), 0);
	covers = lease_holder_covers(holder, SEEN - 1, NOW_MS);
	assert_int_equal(sigaction(SIGSEGV, &before, NULL), 0);
	assert_int_equal(holder->term, TERM + 1);
	assert_false(covers);
	assert_int_equal(munmap(pages, 2 * page_bytes), 0);
}
