/*
 * Open files and folds, driven as the kernel drives them, over a node that
 * keeps what it is given until the test answers it.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tests/lib/fixtures/fold_fixture.h"

/* ---- Files without a name -------------------------------------------- */

static void a_file_is_open_until_its_last_handle_is_closed(void **state)
{
	struct fold_fixture *f = *state;
	struct handle *one;
	struct handle *two;

	assert_false(fs_is_open(f->fs, OTHER_INO));
	one = handle_open(f->fs, INO, getpid());
	two = handle_open(f->fs, INO, getpid());
	assert_true(fs_is_open(f->fs, INO));
	handle_close(f->fs, one);
	assert_true(fs_is_open(f->fs, INO));
	handle_close(f->fs, two);
	assert_false(fs_is_open(f->fs, INO));
}

/* The store deletes what it was told is not open. */
static void who_opens_a_file_that_goes_is_late(void **state)
{
	struct fold_fixture *f = *state;
	struct handle *h = handle_open(f->fs, INO, getpid());

	assert_false(h->late);
	assert_true(fs_is_open(f->fs, INO));
	handle_close(f->fs, h);
	assert_false(fs_is_open(f->fs, INO));
	h = handle_open(f->fs, INO, getpid());
	assert_true(h->late);
	handle_close(f->fs, h);
	h = handle_open(f->fs, OTHER_INO, getpid());
	assert_false(h->late);
	handle_close(f->fs, h);
}

/* The daemon does not hear of its being opened. */
static void a_fifo_is_open_while_the_kernel_knows_it(void **state)
{
	static const uint32_t types[] = {S_IFIFO, S_IFSOCK};
	struct fold_fixture *f = *state;
	size_t i;

	for (i = 0; i < 2; i++) {
		const struct inode inode = {.ino = INO, .mode = types[i]};

		files_told(f->fs, &inode);
		files_told(f->fs, &inode);
		files_told(f->fs, &inode);
		files_forget(f->fs, INO, 2);
		assert_true(fs_is_open(f->fs, INO));
		files_forget(f->fs, INO, 1);
		assert_false(fs_is_open(f->fs, INO));
	}
	files_told(f->fs, &(struct inode){.ino = INO, .mode = S_IFIFO});
	files_end(f->fs);
	assert_false(fs_is_open(f->fs, INO));
}

static void the_kernel_alone_has_no_file_open(void **state)
{
	struct fold_fixture *f = *state;

	files_told(f->fs, &(struct inode){.ino = INO, .mode = S_IFREG});
	assert_false(fs_is_open(f->fs, INO));
}

/* It was closed, created and removed before it was told that it is made. */
static void a_new_file_that_is_gone_already_is_not_open(void **state)
{
	struct fold_fixture *f = *state;
	struct handle *h = fold_fixture_create(f, true);

	handle_close(f->fs, h);
	assert_false(fs_is_open(f->fs, INO));
	fold_fixture_answer(f, 0, INO);
	assert_false(fs_is_open(f->fs, INO));
}

/* ---- Folds ---------------------------------------------------------- */

static void the_first_write_replaces_what_was_truncated(void **state)
{
	struct fold_fixture *f = *state;
	struct handle *h = handle_open(f->fs, INO, getpid());

	handle_truncate(f->fs, h, SEEN, false);
	assert_int_equal(f->proposed_n, 0);
	fold_fixture_write(f, h, 0, O_WRONLY);
	assert_int_equal(fold_fixture_proposed(f)->type, COMMAND_WRITE);
	assert_int_equal(fold_fixture_proposed(f)->flags & COMMAND_REPLACE,
			 COMMAND_REPLACE);
	fold_fixture_answer(f, 0, INO);

	fold_fixture_write(f, h, 3, O_WRONLY);
	assert_int_equal(fold_fixture_proposed(f)->flags & COMMAND_REPLACE, 0);
	assert_int_equal(fold_fixture_proposed(f)->offset, 3);
	fold_fixture_answer(f, 0, INO);
	handle_close(f->fs, h);
	assert_int_equal(f->proposed_n, 0);
}

static void a_failed_replacement_is_tried_again_by_the_next_write(void **state)
{
	struct fold_fixture *f = *state;
	struct handle *h = handle_open(f->fs, INO, getpid());

	handle_truncate(f->fs, h, SEEN, false);
	fold_fixture_write(f, h, 0, O_WRONLY);
	fold_fixture_answer(f, -ENOSPC, INO);
	assert_int_equal(f->last_status, -ENOSPC);
	fold_fixture_write(f, h, 0, O_WRONLY);
	assert_int_equal(fold_fixture_proposed(f)->flags & COMMAND_REPLACE,
			 COMMAND_REPLACE);
	fold_fixture_answer(f, 0, INO);
	handle_close(f->fs, h);
}

/* It was refused, and the program comes back to it much later. */
static void a_refused_replacement_destroys_no_newer_value(void **state)
{
	struct fold_fixture *f = *state;
	struct handle *h = handle_open(f->fs, INO, getpid());

	handle_truncate(f->fs, h, SEEN, false);
	fold_fixture_write(f, h, 0, O_WRONLY);
	fold_fixture_answer(f, -EROFS, INO);
	f->written = SEEN + 1;
	fold_fixture_write(f, h, 0, O_WRONLY);
	assert_int_equal(fold_fixture_proposed(f)->type, COMMAND_WRITE);
	assert_int_equal(fold_fixture_proposed(f)->flags & COMMAND_REPLACE, 0);
	fold_fixture_answer(f, 0, INO);
	handle_close(f->fs, h);
	assert_int_equal(f->proposed_n, 0);
}

static void a_refused_creation_destroys_no_newer_value(void **state)
{
	struct fold_fixture *f = *state;
	struct handle *h = fold_fixture_create(f, true);

	fold_fixture_write(f, h, 0, O_WRONLY);
	fold_fixture_answer(f, -EROFS, 0);
	fold_fixture_write(f, h, 0, O_WRONLY);
	assert_int_equal(fold_fixture_proposed(f)->flags, COMMAND_EXCLUSIVE);
	fold_fixture_answer(f, -EEXIST, OTHER_INO);
	fold_fixture_help(f);
	assert_int_equal(fold_fixture_proposed(f)->type, COMMAND_WRITE);
	assert_int_equal(fold_fixture_proposed(f)->ino, OTHER_INO);
	assert_int_equal(fold_fixture_proposed(f)->flags & COMMAND_REPLACE, 0);
	fold_fixture_answer(f, 0, OTHER_INO);
	handle_close(f->fs, h);
}

/* Whether there is a newer value cannot be known: nothing was changed. */
static void a_refused_replacement_waits_until_the_node_is_fresh(void **state)
{
	struct fold_fixture *f = *state;
	struct handle *h = handle_open(f->fs, INO, getpid());

	handle_truncate(f->fs, h, SEEN, false);
	fold_fixture_write(f, h, 0, O_WRONLY);
	fold_fixture_answer(f, -EROFS, INO);
	f->is_cut_off = true;
	fold_fixture_write(f, h, 0, O_WRONLY);
	assert_int_equal(f->proposed_n, 0);
	assert_non_null(f->gate);
	f->gate->cb(f->gate, -ETIMEDOUT);
	fold_fixture_help(f);
	assert_int_equal(f->last_status, -EROFS);
	assert_int_equal(f->proposed_n, 0);
	handle_close(f->fs, h);
	assert_int_equal(f->proposed_n, 0);
}

static void a_truncation_without_a_write_is_published_at_release(void **state)
{
	struct fold_fixture *f = *state;
	struct handle *h = handle_open(f->fs, INO, getpid());

	handle_truncate(f->fs, h, SEEN, false);
	handle_close(f->fs, h);
	assert_int_equal(fold_fixture_proposed(f)->type, COMMAND_TRUNCATE);
	assert_int_equal(fold_fixture_proposed(f)->flags, 0);
	assert_int_equal(fold_fixture_proposed(f)->target, SEEN);
	fold_fixture_answer(f, 0, INO);
}

static void a_truncation_by_somebody_clears_set_user_id(void **state)
{
	struct fold_fixture *f = *state;
	const struct file_name name = {.parent = 1, .bytes = "new"};
	const struct inode made = {
		.ino = INO, .mode = S_IFREG | 0600, .uid = 5};
	const struct fuse_ctx who = {.pid = getpid(), .uid = 5};
	struct handle *h = handle_open(f->fs, INO, getpid());
	struct inode out;

	handle_truncate(f->fs, h, SEEN, true);
	handle_close(f->fs, h);
	assert_int_equal(fold_fixture_proposed(f)->flags, COMMAND_KILL_SUID);
	fold_fixture_answer(f, 0, INO);
	/* What another node made meanwhile is left alone. */
	h = handle_create(f->fs, &name, &made, O_WRONLY | O_TRUNC, &who, &out);
	handle_close(f->fs, h);
	assert_int_equal(fold_fixture_proposed(f)->type, COMMAND_CREATE);
	assert_int_equal(fold_fixture_proposed(f)->flags, COMMAND_EXCLUSIVE);
	fold_fixture_answer(f, 0, INO);
}

static void the_process_that_truncated_sees_it_and_no_other(void **state)
{
	struct fold_fixture *f = *state;
	struct handle *h = handle_open(f->fs, INO, getpid());
	struct inode inode = {.ino = INO, .mode = S_IFREG | 04755, .size = 5};

	handle_truncate(f->fs, h, SEEN, true);
	assert_false(files_overlay(f->fs, INO, getppid(), &inode));
	assert_int_equal(inode.size, 5);
	assert_int_equal(inode.mode, S_IFREG | 04755);
	assert_false(files_overlay(f->fs, INO, getpid(), &inode));
	assert_int_equal(inode.size, 0);
	assert_int_equal(inode.mode, S_IFREG | 0755);
	handle_close(f->fs, h);
	fold_fixture_answer(f, 0, INO);
}

static void a_new_file_is_created_with_its_first_bytes(void **state)
{
	struct fold_fixture *f = *state;
	const struct file_name name = {.parent = 1, .bytes = "new"};
	struct handle *h = fold_fixture_create(f, true);
	struct inode inode;

	assert_true(files_made(f->fs, INO, &inode));
	assert_true(files_made_by(f->fs, &name, getpid(), &inode));
	assert_false(files_made_by(f->fs, &name, getppid(), &inode));
	fold_fixture_write(f, h, 0, O_WRONLY);
	assert_int_equal(fold_fixture_proposed(f)->type, COMMAND_CREATE);
	assert_int_equal(fold_fixture_proposed(f)->flags, 0);
	fold_fixture_answer(f, 0, INO);
	assert_false(files_made(f->fs, INO, &inode));
	assert_int_equal(handle_ino(f->fs, h), INO);
	handle_close(f->fs, h);
}

static void a_name_made_elsewhere_first_makes_the_number_an_alias(void **state)
{
	struct fold_fixture *f = *state;
	struct handle *h = fold_fixture_create(f, true);

	fold_fixture_write(f, h, 0, O_WRONLY);
	fold_fixture_answer(f, 0, OTHER_INO);
	assert_int_equal(handle_ino(f->fs, h), OTHER_INO);
	assert_int_equal(files_real(f->fs, INO), OTHER_INO);

	assert_true(fs_is_open(f->fs, OTHER_INO));
	handle_close(f->fs, h);
	assert_false(fs_is_open(f->fs, OTHER_INO));
	assert_int_equal(files_real(f->fs, INO), OTHER_INO);
	files_forget(f->fs, INO, 1);
	assert_int_equal(files_real(f->fs, INO), INO);
}

static void an_append_to_a_name_made_elsewhere_destroys_nothing(void **state)
{
	struct fold_fixture *f = *state;
	struct handle *h = fold_fixture_create(f, false);

	fold_fixture_write(f, h, 0, O_WRONLY | O_APPEND);
	assert_int_equal(fold_fixture_proposed(f)->flags, COMMAND_EXCLUSIVE);
	fold_fixture_answer(f, -EEXIST, OTHER_INO);
	fold_fixture_help(f);
	assert_int_equal(files_real(f->fs, INO), OTHER_INO);
	assert_int_equal(fold_fixture_proposed(f)->ino, OTHER_INO);
	assert_int_equal(fold_fixture_proposed(f)->flags &
				 ~(uint32_t)COMMAND_KILL_SUID,
			 COMMAND_APPEND);
	fold_fixture_answer(f, 0, OTHER_INO);
	handle_close(f->fs, h);
}

/* The answer to the first try was lost. */
static void a_name_that_is_this_file_already_is_no_refusal(void **state)
{
	const struct file_name name = {.parent = 1, .bytes = "new"};
	const struct inode made = {
		.ino = INO, .mode = S_IFREG | 0444, .uid = 5};
	const struct fuse_ctx who = {.pid = getpid(), .uid = 5};
	struct fold_fixture *f = *state;
	struct inode out;
	struct handle *h =
		handle_create(f->fs, &name, &made, O_WRONLY, &who, &out);

	fold_fixture_write(f, h, 0, O_WRONLY | O_APPEND);
	fold_fixture_lose(f, -ETIMEDOUT);
	fold_fixture_write(f, h, 0, O_WRONLY | O_APPEND);
	fold_fixture_answer(f, -EEXIST, INO);
	fold_fixture_help(f);
	assert_int_equal(fold_fixture_proposed(f)->type, COMMAND_WRITE);
	assert_int_equal(fold_fixture_proposed(f)->ino, INO);
	fold_fixture_answer(f, 0, INO);
	assert_int_equal(f->last_status, 0);
	handle_close(f->fs, h);
}

/* Made elsewhere, and removed before the answer was repeated. */
static void a_name_that_came_and_went_is_stale(void **state)
{
	struct fold_fixture *f = *state;
	struct handle *h = fold_fixture_create(f, false);

	fold_fixture_write(f, h, 0, O_WRONLY | O_APPEND);
	fold_fixture_answer(f, -EEXIST, 0);
	fold_fixture_help(f);
	assert_int_equal(f->last_status, -ESTALE);
	handle_close(f->fs, h);
	assert_int_equal(f->proposed_n, 0);
}

static void a_write_waits_for_a_publication_under_way(void **state)
{
	struct fold_fixture *f = *state;
	struct handle *h = fold_fixture_create(f, true);

	fold_publish(f->fs, h);
	fold_fixture_write(f, h, 0, O_WRONLY);
	assert_int_equal(f->proposed_n, 1);
	fold_fixture_answer(f, 0, INO);
	fold_fixture_help(f);
	assert_int_equal(fold_fixture_proposed(f)->type, COMMAND_WRITE);
	assert_int_equal(fold_fixture_proposed(f)->flags & COMMAND_REPLACE, 0);
	fold_fixture_answer(f, 0, INO);
	handle_close(f->fs, h);
}

static void a_creation_that_failed_is_forgotten_with_its_handle(void **state)
{
	struct fold_fixture *f = *state;
	struct handle *h = fold_fixture_create(f, true);
	struct inode inode;

	handle_close(f->fs, h);
	fold_fixture_answer(f, -ENOENT, 0);
	assert_false(files_made(f->fs, INO, &inode));
}

/* ---- Pages of mappings ---------------------------------------------- */

/* The handle is any that may write. */
static void write_page(struct fold_fixture *f, struct handle *h,
		       uint64_t offset)
{
	struct request *r = request_new(f->fs, NULL, VERB_WRITE, 0);

	r->handle = h;
	r->offset = offset;
	r->page = true;
	fold_fixture_start(r, 0);
}

static void a_page_is_written_where_it_is(void **state)
{
	struct fold_fixture *f = *state;
	struct handle *h = handle_open(f->fs, INO, getpid());

	write_page(f, h, 4096);
	assert_int_equal(fold_fixture_proposed(f)->type, COMMAND_WRITE);
	assert_int_equal(fold_fixture_proposed(f)->flags, COMMAND_WITHIN);
	assert_int_equal(fold_fixture_proposed(f)->offset, 4096);
	assert_int_equal(fold_fixture_proposed(f)->ino, INO);
	fold_fixture_answer(f, 0, INO);
	assert_int_equal(f->last_status, 0);
	handle_close(f->fs, h);
}

static void a_page_takes_no_fold_with_it(void **state)
{
	struct fold_fixture *f = *state;
	struct handle *h = handle_open(f->fs, INO, getpid());

	handle_truncate(f->fs, h, SEEN, false);
	write_page(f, h, 0);
	assert_int_equal(fold_fixture_proposed(f)->type, COMMAND_TRUNCATE);
	fold_fixture_answer(f, 0, INO);
	fold_fixture_help(f);
	assert_int_equal(fold_fixture_proposed(f)->flags, COMMAND_WITHIN);
	fold_fixture_answer(f, 0, INO);
	handle_close(f->fs, h);
	assert_int_equal(f->proposed_n, 0);
}

static void a_page_of_a_new_file_waits_for_its_creation(void **state)
{
	struct fold_fixture *f = *state;
	struct handle *h = fold_fixture_create(f, true);

	write_page(f, h, 0);
	assert_int_equal(fold_fixture_proposed(f)->type, COMMAND_CREATE);
	assert_int_equal(fold_fixture_proposed(f)->data_len, 0);
	write_page(f, h, 4096);
	fold_fixture_answer(f, 0, OTHER_INO);
	fold_fixture_help(f);
	assert_int_equal(f->proposed_n, 2);
	for (unsigned i = 0; i < 2; i++) {
		assert_int_equal(f->proposed[0]->command.flags, COMMAND_WITHIN);
		assert_int_equal(f->proposed[0]->command.ino, OTHER_INO);
		fold_fixture_answer(f, 0, OTHER_INO);
	}
	handle_close(f->fs, h);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		FOLD_TEST(a_file_is_open_until_its_last_handle_is_closed),
		FOLD_TEST(who_opens_a_file_that_goes_is_late),
		FOLD_TEST(a_fifo_is_open_while_the_kernel_knows_it),
		FOLD_TEST(the_kernel_alone_has_no_file_open),
		FOLD_TEST(a_new_file_that_is_gone_already_is_not_open),
		FOLD_TEST(the_first_write_replaces_what_was_truncated),
		FOLD_TEST(
			a_failed_replacement_is_tried_again_by_the_next_write),
		FOLD_TEST(a_refused_replacement_destroys_no_newer_value),
		FOLD_TEST(a_refused_creation_destroys_no_newer_value),
		FOLD_TEST(a_refused_replacement_waits_until_the_node_is_fresh),
		FOLD_TEST(a_truncation_without_a_write_is_published_at_release),
		FOLD_TEST(a_truncation_by_somebody_clears_set_user_id),
		FOLD_TEST(the_process_that_truncated_sees_it_and_no_other),
		FOLD_TEST(a_new_file_is_created_with_its_first_bytes),
		FOLD_TEST(
			a_name_made_elsewhere_first_makes_the_number_an_alias),
		FOLD_TEST(an_append_to_a_name_made_elsewhere_destroys_nothing),
		FOLD_TEST(a_name_that_is_this_file_already_is_no_refusal),
		FOLD_TEST(a_name_that_came_and_went_is_stale),
		FOLD_TEST(a_write_waits_for_a_publication_under_way),
		FOLD_TEST(a_creation_that_failed_is_forgotten_with_its_handle),
		FOLD_TEST(a_page_is_written_where_it_is),
		FOLD_TEST(a_page_takes_no_fold_with_it),
		FOLD_TEST(a_page_of_a_new_file_waits_for_its_creation),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
