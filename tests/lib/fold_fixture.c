/* Folds, without a kernel and without a node. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tests/lib/fold_fixture.h"

static struct fold_fixture *now;

/* ---- Time, and the store --------------------------------------------- */

/* The linker puts them in the place of the real ones (--wrap). */
/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
uint64_t __wrap_clock_ms(void);
int __wrap_store_getattr(struct store *store, const struct store_view *view,
			 uint64_t ino, struct inode *out);
bool __wrap_node_gate(struct node *node, struct gate *gate);

uint64_t __wrap_clock_ms(void)
{
	return now->now_ms;
}

int __wrap_store_getattr(struct store *store, const struct store_view *view,
			 uint64_t ino, struct inode *out)
{
	(void)store;
	(void)view;
	*out = (struct inode){
		.ino = ino, .mode = S_IFREG | 0644, .written = now->written};
	return 0;
}

bool __wrap_node_gate(struct node *node, struct gate *gate)
{
	(void)node;
	now->gate = now->is_cut_off ? gate : NULL;
	return !now->is_cut_off;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

/* ---- A node and a store --------------------------------------------- */

void node_propose(struct node *node, struct proposal *p)
{
	(void)node;
	assert_true(now->proposed_n < PROPOSED_MAX);
	now->proposed[now->proposed_n++] = p;
}

void node_status(struct node *node, struct node_status *out)
{
	(void)node;
	*out = (struct node_status){.state = NODE_LEADER, .id = 0xabc};
}

/* ---- Fixture -------------------------------------------------------- */

static const struct options options;
static const struct logger logger = {.fd = -1};

int fold_fixture_set_up(void **state)
{
	struct fold_fixture *f = calloc(1, sizeof(*f));

	assert_non_null(f);
	now = f;
	f->now_ms = 1000;
	f->written = SEEN;
	f->fs = fs_new(&options, &logger);
	/* Never followed: the node is in this file. */
	f->fs->node = (struct node *)(void *)f;
	*state = f;
	return 0;
}

int fold_fixture_tear_down(void **state)
{
	struct fold_fixture *f = *state;

	files_end(f->fs);
	fs_free(f->fs);
	free(f);
	return 0;
}

static struct proposal *take_oldest(struct fold_fixture *f)
{
	struct proposal *p = f->proposed[0];

	assert_true(f->proposed_n > 0);
	f->proposed_n--;
	for (unsigned i = 0; i < f->proposed_n; i++) {
		f->proposed[i] = f->proposed[i + 1];
	}
	return p;
}

void fold_fixture_answer(struct fold_fixture *f, int verdict, uint64_t ino)
{
	struct command_result result = {.verdict = verdict};
	struct proposal *p = take_oldest(f);

	if (ino != 0) {
		result.inode = (struct inode){
			.ino = ino, .mode = S_IFREG | 0644, .nlink = 1};
	}
	p->cb(p, 0, &result);
}

void fold_fixture_lose(struct fold_fixture *f, int status)
{
	struct proposal *p = take_oldest(f);

	p->cb(p, status, NULL);
}

void fold_fixture_help(struct fold_fixture *f)
{
	assert_int_equal(sweep_start(&f->fs->sweep), 0);
	sweep_stop(&f->fs->sweep);
	mutex_lock(&f->fs->sweep.lock);
	f->fs->sweep.stopping = false;
	mutex_unlock(&f->fs->sweep.lock);
}

struct handle *fold_fixture_create(struct fold_fixture *f, bool truncate)
{
	const struct file_name name = {.parent = 1, .bytes = "new"};
	const struct inode made = {.ino = INO, .mode = S_IFREG | 0600};
	const struct fuse_ctx who = {.pid = getpid()};
	struct inode out;

	return handle_create(f->fs, &name, &made,
			     O_WRONLY | (truncate ? O_TRUNC : 0), &who, &out);
}

static void written(struct request *r, int status)
{
	now->last_status = status;
	if (fold_write_end(r, status, fold_fixture_start)) {
		request_free(r);
	}
}

void fold_fixture_start(struct request *r, int status)
{
	now->last_status = status;
	if (status != 0) {
		request_free(r);
	} else if (fold_write_begin(r->fs, r, fold_fixture_start)) {
		request_propose(r, written);
	}
}

void fold_fixture_write(struct fold_fixture *f, struct handle *h,
			uint64_t offset, int flags)
{
	struct request *r = request_new(f->fs, NULL, VERB_WRITE, 0);

	r->handle = h;
	r->offset = offset;
	r->open_flags = flags;
	r->tid = getpid();
	fold_fixture_start(r, 0);
}

const struct command *fold_fixture_proposed(const struct fold_fixture *f)
{
	assert_int_equal(f->proposed_n, 1);
	return &f->proposed[0]->command;
}
