/* Tests the library's reads while a write is being applied. */
#include <semaphore.h>
#include <stdatomic.h>

#include "cluster/api/waiter.h"
#include "store/state/delta.h"
#include "tests/lib/fixtures/library_fixture.h"
#include "tests/lib/test.h"

#define FIXTURE struct fixture *f, set_up_one, tear_down

static atomic_bool pauses;
static sem_t written;
static sem_t resumed;

/* Pauses the apply thread after a change, through the linker's --wrap. */
/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
int __real_delta_commit(struct delta *delta);
int __wrap_delta_commit(struct delta *delta);

int __wrap_delta_commit(struct delta *delta)
{
	const int rv = __real_delta_commit(delta);

	if (delta->events != NULL && atomic_exchange(&pauses, false)) {
		(void)sem_post(&written);
		(void)sem_wait(&resumed);
	}
	return rv;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

/* The read barrier of a single voter does not wait for the apply thread. */
TEST(the_revision_never_trails_that_of_a_key, FIXTURE)
{
	uint64_t before;
	uint64_t of_key;
	uint64_t of_tree;
	struct waiter w;
	int rv;

	set(f, 0, "k", "v");
	before = tree_revision(f, 0);
	assert_int_equal(sem_init(&written, 0, 0), 0);
	assert_int_equal(sem_init(&resumed, 0, 0), 0);
	waiter_init(&w);
	atomic_store(&pauses, true);
	rv = huffle_set_async(f->nodes[0], "k", "w", 1, waiter_wake, &w);
	assert_int_equal(rv, 0);
	assert_int_equal(sem_wait(&written), 0);
	of_key = key_revision(f, 0, "k");
	of_tree = tree_revision(f, 0);
	assert_int_equal(sem_post(&resumed), 0);
	assert_int_equal(waiter_wait(&w, rv), 0);
	assert_int_equal(of_key, before + 1);
	assert_int_equal(of_tree, of_key);
}
