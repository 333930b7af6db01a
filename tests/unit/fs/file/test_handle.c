/*
 * fs/file/handle: when a file counts as open, which decides whether the store
 * may delete an orphan inode.
 */
#include <sys/stat.h>

#include "fs/file/refs.h"
#include "tests/lib/fixtures/deferred_fixture.h"
#include "tests/lib/test.h"

TEST(a_file_is_open_until_its_last_handle_is_closed, DEFERRED_FIXTURE)
{
	struct handle *one;
	struct handle *two;

	assert_false(files_are_open(&f->fs->files, OTHER_INO));
	one = handle_open(&f->fs->files, INO, getpid());
	two = handle_open(&f->fs->files, INO, getpid());
	assert_true(files_are_open(&f->fs->files, INO));
	release_handle(f->fs, one);
	assert_true(files_are_open(&f->fs->files, INO));
	release_handle(f->fs, two);
	assert_false(files_are_open(&f->fs->files, INO));
}

/* The store deletes an orphan inode once it is reported as not open. */
TEST(an_open_during_deletion_is_marked_late, DEFERRED_FIXTURE)
{
	struct handle *h = handle_open(&f->fs->files, INO, getpid());

	assert_false(h->opened_late);
	assert_true(files_are_open(&f->fs->files, INO));
	release_handle(f->fs, h);
	assert_false(files_are_open(&f->fs->files, INO));
	h = handle_open(&f->fs->files, INO, getpid());
	assert_true(h->opened_late);
	release_handle(f->fs, h);
	h = handle_open(&f->fs->files, OTHER_INO, getpid());
	assert_false(h->opened_late);
	release_handle(f->fs, h);
}

/* The kernel opens FIFOs and sockets without a request. */
TEST(a_fifo_is_open_while_the_kernel_knows_it, DEFERRED_FIXTURE)
{
	static const uint32_t types[] = {S_IFIFO, S_IFSOCK};
	size_t i;

	for (i = 0; i < 2; i++) {
		const struct inode inode = {.ino = INO, .mode = types[i]};

		refs_add(&f->fs->files, &inode, NULL);
		refs_add(&f->fs->files, &inode, NULL);
		refs_add(&f->fs->files, &inode, NULL);
		refs_forget(&f->fs->files, INO, 2);
		assert_true(files_are_open(&f->fs->files, INO));
		refs_forget(&f->fs->files, INO, 1);
		assert_false(files_are_open(&f->fs->files, INO));
	}
}

TEST(the_known_fifos_are_limited, DEFERRED_FIXTURE)
{
	struct inode inode = {.ino = INO, .mode = S_IFIFO};

	for (; inode.ino <= INO + REFS_KEPT_OPEN_MAX; inode.ino++) {
		refs_add(&f->fs->files, &inode, NULL);
	}
	assert_true(files_are_open(&f->fs->files, inode.ino - 2));
	assert_false(files_are_open(&f->fs->files, inode.ino - 1));
	refs_forget(&f->fs->files, INO, 1);
	refs_add(&f->fs->files, &inode, NULL);
	assert_true(files_are_open(&f->fs->files, inode.ino));
}

/* The kernel may cache the name of each failed create indefinitely. */
TEST(a_discarded_create_leaves_nothing_behind, DEFERRED_FIXTURE)
{
	struct files *files = &f->fs->files;
	struct handle *h = deferred_fixture_create(f, true);
	const struct file *file;

	deferred_suspend(files, h);
	release_handle(f->fs, h);
	mutex_lock(&files->lock);
	file = file_find(files, INO);
	mutex_unlock(&files->lock);
	assert_null(file);
}

TEST(a_lookup_does_not_open_a_regular_file, DEFERRED_FIXTURE)
{
	refs_add(&f->fs->files, &(struct inode){.ino = INO, .mode = S_IFREG},
		 NULL);
	assert_false(files_are_open(&f->fs->files, INO));
}

/* The file may be unlinked before the result of its create arrives. */
TEST(a_create_in_flight_does_not_keep_a_file_open, DEFERRED_FIXTURE)
{
	struct handle *h = deferred_fixture_create(f, true);

	release_handle(f->fs, h);
	assert_false(files_are_open(&f->fs->files, INO));
	deferred_fixture_apply(f, 0, INO);
	assert_false(files_are_open(&f->fs->files, INO));
}

TEST(a_committed_create_leaves_no_record, DEFERRED_FIXTURE)
{
	struct files *files = &f->fs->files;

	release_handle(f->fs, deferred_fixture_create(f, true));
	deferred_fixture_apply(f, 0, INO);
	mutex_lock(&files->lock);
	assert_null(refs_find(files, INO));
	assert_null(file_find(files, INO));
	mutex_unlock(&files->lock);
}
