/* A raft log on a disk that can be made to fail. Thread: the test's. */
#include "tests/lib/log_fixture.h"

#include <errno.h>
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "cluster/log_i.h"
#include "store/base/check.h"

/* ---- A disk that fails -------------------------------------------------- */

/* The call with this number fails, and all behind it; 0: none does. */
static _Atomic unsigned fail_at;
static _Atomic unsigned calls;
static _Atomic int fail_errno;
static atomic_bool fail_allocation_only;

static bool fails(void)
{
	unsigned number = atomic_fetch_add(&calls, 1) + 1;

	if (fail_at == 0 || number < fail_at) {
		return false;
	}
	errno = fail_errno;
	return true;
}

static ssize_t test_pwrite(int fd, const void *buf, size_t n, off_t offset)
{
	/* The first half of what is written is torn off. */
	if (!fail_allocation_only && fails()) {
		int saved = errno;

		(void)!pwrite(fd, buf, n / 2, offset);
		errno = saved;
		return -1;
	}
	return pwrite(fd, buf, n, offset);
}

static int test_fdatasync(int fd)
{
	return !fail_allocation_only && fails() ? -1 : fdatasync(fd);
}

static int test_fallocate(int fd, int mode, off_t offset, off_t len)
{
	return fails() ? -1 : fallocate(fd, mode, offset, len);
}

static int test_rename(const char *from, const char *to)
{
	return !fail_allocation_only && fails() ? -1 : rename(from, to);
}

static int test_unlink(const char *path)
{
	return !fail_allocation_only && fails() ? -1 : unlink(path);
}

static const struct log_io test_io = {
	.pwrite = test_pwrite,
	.fdatasync = test_fdatasync,
	.fallocate = test_fallocate,
	.rename = test_rename,
	.unlink = test_unlink,
};

void logs_fail_from(unsigned number, int error)
{
	calls = 0;
	fail_errno = error;
	fail_allocation_only = false;
	fail_at = number;
}

void logs_fail_allocation_from(unsigned number, int error)
{
	logs_fail_from(number, error);
	fail_allocation_only = true;
}

void logs_heal(void)
{
	fail_at = 0;
}

bool logs_has_failed(void)
{
	return fail_at != 0 && calls >= fail_at;
}

/* ---- The log ------------------------------------------------------------ */

static void durable_cb(void *ctx, uint64_t job, uint64_t index)
{
	struct log_fixture *f = ctx;

	mutex_lock(&f->lock);
	CHECK(f->faults == 0 && job > f->durable_job);
	f->durable_job = job;
	f->durable_index = index;
	cond_broadcast(&f->cond);
	mutex_unlock(&f->lock);
}

static void full_cb(void *ctx, bool full)
{
	struct log_fixture *f = ctx;

	mutex_lock(&f->lock);
	f->full = full;
	cond_broadcast(&f->cond);
	mutex_unlock(&f->lock);
}

static void fault_cb(void *ctx, const struct err *err)
{
	struct log_fixture *f = ctx;

	print_message("# fault: %s\n", err->text);
	CHECK(err->text[0] != '\0');
	mutex_lock(&f->lock);
	f->faults++;
	f->fault = *err;
	cond_broadcast(&f->cond);
	mutex_unlock(&f->lock);
}

int logs_set_up(void **state)
{
	struct log_fixture *f = calloc(1, sizeof(*f));

	assert_non_null(f);
	logs_heal();
	tempdir_create(f->dir);
	(void)snprintf(f->log_dir, sizeof(f->log_dir), "%s/log", f->dir);
	(void)snprintf(f->saved, sizeof(f->saved), "%s/saved", f->dir);
	(void)snprintf(f->synced, sizeof(f->synced), "%s/synced", f->dir);
	f->logger.fd = -1;
	mutex_init(&f->lock);
	cond_init(&f->cond);
	f->config = (struct log_config){
		.dir = f->log_dir,
		.logger = &f->logger,
		.segment_bytes = LOGS_SEGMENT,
		.io = &test_io,
		.ctx = f,
		.durable_cb = durable_cb,
		.full_cb = full_cb,
		.fault_cb = fault_cb,
	};
	thread_become_loop();
	*state = f;
	return 0;
}

int logs_set_up_synced(void **state)
{
	int rv = logs_set_up(state);
	struct log_fixture *f = *state;

	f->config.synced = f->synced;
	return rv;
}

void logs_close(struct log_fixture *f)
{
	log_close(f->log);
	f->log = NULL;
}

int logs_tear_down(void **state)
{
	struct log_fixture *f = *state;

	logs_heal();
	logs_close(f);
	cond_fini(&f->cond);
	mutex_fini(&f->lock);
	tempdir_remove(f->dir);
	free(f);
	return 0;
}

int logs_try_open(struct log_fixture *f)
{
	f->durable_job = 0;
	f->faults = 0;
	return log_open(&f->log, &f->config, &f->err);
}

void logs_open(struct log_fixture *f)
{
	int rv = logs_try_open(f);

	if (rv != 0) {
		fail_msg("log_open: %d: %s", rv, f->err.text);
	}
}

void logs_reopen(struct log_fixture *f)
{
	logs_close(f);
	logs_open(f);
}

static struct entry *make_entry(uint64_t index, uint64_t term, uint32_t len)
{
	struct entry *entry = entry_new(ENTRY_COMMAND, len);

	entry->index = index;
	entry->term = term;
	memset(entry->data, (int)(index * 31 + term), len);
	return entry;
}

void logs_append(struct log_fixture *f, uint64_t index, uint64_t term, size_t n,
		 uint32_t len)
{
	struct entry *entries[64];
	size_t i;

	assert_on_loop();

	assert_in_range(n, 1, 64);
	for (i = 0; i < n; i++) {
		entries[i] = make_entry(index + i, term, len);
		f->terms[index + i] = term;
	}
	f->last = index + n - 1;
	f->job = log_append(f->log, entries, n);
	for (i = 0; i < n; i++) {
		entry_unref(entries[i]);
	}
}

bool logs_wait_durable(struct log_fixture *f)
{
	uint64_t deadline_ms = clock_ms() + LOGS_DEADLINE_MS;
	bool durable;
	int rv = 0;

	mutex_lock(&f->lock);
	while (f->durable_job < f->job && f->faults == 0 && rv == 0) {
		rv = cond_wait_until(&f->cond, &f->lock, deadline_ms);
	}
	durable = f->durable_job >= f->job;
	mutex_unlock(&f->lock);
	assert_int_equal(rv, 0);
	return durable;
}

void logs_put(struct log_fixture *f, uint64_t index, uint64_t term, size_t n,
	      uint32_t len)
{
	logs_append(f, index, term, n, len);
	assert_true(logs_wait_durable(f));
}

static void assert_entry(struct log_fixture *f, uint64_t index)
{
	struct entry *entry;
	enum entry_type type;
	uint64_t term;
	uint32_t i;
	size_t n;

	assert_int_equal(log_entry_info(f->log, index, &term, &type), 0);
	assert_int_equal(term, f->terms[index]);
	assert_int_equal(type, ENTRY_COMMAND);
	assert_int_equal(log_read(f->log, index, 1, 1, &entry, &n), 0);
	assert_int_equal(n, 1);
	assert_int_equal(entry->index, index);
	assert_int_equal(entry->term, term);
	for (i = 0; i < entry->len; i++) {
		assert_int_equal(entry->data[i], (uint8_t)(index * 31 + term));
	}
	entry_unref(entry);
}

void logs_assert_holds(struct log_fixture *f, uint64_t first, uint64_t last)
{
	uint64_t index;

	assert_true(log_first(f->log) <= first);
	assert_int_equal(log_last(f->log), last);
	for (index = first; index <= last; index++) {
		assert_entry(f, index);
	}
}

off_t logs_find_segment(struct log_fixture *f, uint64_t number, char *path)
{
	struct stat st;

	segment_path(f->log_dir, number, path);
	return stat(path, &st) == 0 ? st.st_size : 0;
}

void logs_poke(const char *path, off_t offset, uint8_t mask)
{
	int fd = open(path, O_RDWR | O_CLOEXEC);
	uint8_t byte;

	assert_true(fd >= 0);
	assert_int_equal(pread(fd, &byte, 1, offset), 1);
	byte ^= mask;
	assert_int_equal(pwrite(fd, &byte, 1, offset), 1);
	(void)close(fd);
}

void logs_zero(const char *path, off_t from, off_t to)
{
	int fd = open(path, O_RDWR | O_CLOEXEC);
	uint8_t nothing = 0;

	assert_true(fd >= 0);
	for (; from < to; from++) {
		assert_int_equal(pwrite(fd, &nothing, 1, from), 1);
	}
	(void)close(fd);
}

void logs_remove(struct log_fixture *f)
{
	tempdir_remove(f->log_dir);
	(void)unlink(f->synced);
}

void logs_save(struct log_fixture *f)
{
	logs_close(f);
	tempdir_copy(f->log_dir, f->saved);
}

void logs_restore(struct log_fixture *f)
{
	logs_close(f);
	tempdir_remove(f->log_dir);
	tempdir_copy(f->saved, f->log_dir);
}

void logs_wait_full(struct log_fixture *f, bool full)
{
	uint64_t deadline_ms = clock_ms() + LOGS_DEADLINE_MS;
	int rv = 0;

	mutex_lock(&f->lock);
	while (f->full != full && rv == 0) {
		rv = cond_wait_until(&f->cond, &f->lock, deadline_ms);
	}
	mutex_unlock(&f->lock);
	assert_int_equal(rv, 0);
}

/* Its file is there a moment before the writer knows of it. */
void logs_wait_spare(struct log_fixture *f)
{
	uint64_t deadline_ms = clock_ms() + LOGS_DEADLINE_MS;
	struct log *log = f->log;
	int rv = 0;

	mutex_lock(&log->lock);
	while (rv == 0 && (log->spare_fd < 0 || log->preparing)) {
		rv = cond_wait_until(&log->spare_cond, &log->lock, deadline_ms);
	}
	mutex_unlock(&log->lock);
	assert_int_equal(rv, 0);
}
