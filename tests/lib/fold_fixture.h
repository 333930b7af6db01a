/*
 * Open files and folds, driven as the kernel drives them, over a node that
 * keeps what it is given until the test answers it. What it says of all the
 * rest is in no_store.c. The caller links with --wrap of what fold_fixture.c
 * answers. Any failure fails the calling test.
 */
#pragma once

#include "fs/fold.h"
#include "fs/fs_i.h"
#include "fs/request.h"

enum { PROPOSED_MAX = 16, INO = 100, OTHER_INO = 200, SEEN = 9 };

struct fold_fixture {
	struct fs *fs;
	struct proposal *proposed[PROPOSED_MAX];
	unsigned proposed_n;
	uint64_t written;  /* What store_getattr() says of any file. */
	struct gate *gate; /* That node_gate() did not open. */
	bool is_cut_off;
	uint64_t now_ms;
	int last_status; /* Of a WRITE. */
};

/* Of cmocka, *state is a struct fold_fixture. */
int fold_fixture_set_up(void **state);
int fold_fixture_tear_down(void **state);

#define FOLD_TEST(name)                                                        \
	cmocka_unit_test_setup_teardown(name, fold_fixture_set_up,             \
					fold_fixture_tear_down)

/* The oldest proposal ends: the entry was applied, with this verdict. */
void fold_fixture_answer(struct fold_fixture *f, int verdict, uint64_t ino);

/* It was not applied. */
void fold_fixture_lose(struct fold_fixture *f, int status);

/* Runs what was left to the helpers. */
void fold_fixture_help(struct fold_fixture *f);

/* This process opens "new", which is not there: a file of the number INO. */
struct handle *fold_fixture_create(struct fold_fixture *f, bool truncate);

/* The kernel writes; its request begins. */
void fold_fixture_write(struct fold_fixture *f, struct handle *h,
			uint64_t offset, int flags);
void fold_fixture_start(struct request *r, int status);

/* The only command that is proposed. */
const struct command *fold_fixture_proposed(const struct fold_fixture *f);
