/* Reads an SQLite journal and its database in the history; see commit.h. */
#include "fs/huffctl/undo/commit.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "fs/huffctl/files/get.h"
#include "fs/huffctl/plan/probe.h"
#include "store/base/bytes.h"
#include "store/base/check.h"

#define JOURNAL_MAGIC 0xd9d505f9

/* The offsets of 32-bit fields. */
enum {
	JOURNAL_RECORDS = 8,
	JOURNAL_OLD_PAGES = 16,
	JOURNAL_HEADER_SIZE = 20,
	JOURNAL_PAGE_SIZE = 24,
	DATABASE_PAGE_SIZE = 16, /* In the upper 16 bits; 1 means PAGE_MAX. */
	DATABASE_PAGES = 28,
	DATABASE_FIRST_TRUNK = 32,
	TRUNK_LEAVES_N = 4,
	TRUNK_LEAVES = 8,
};

enum { PAGE_MAX = 65536, PAGES_MAX = 1 << 22, WRITES_MAX = 32 };

struct page {
	/* The offset of its old contents in the journal, or 0. */
	uint64_t saved_at;
	bool was_free;
	bool is_free;
};

struct commit {
	struct planner *planner;
	const char *path; /* The database's path. */
	/* After this revision, all changes of the database are writes. */
	uint64_t only_writes_after;
	int journal;
	int database;
	uint32_t page_size;
	uint32_t pages_n;     /* The pages in the database's file. */
	uint32_t old_pages_n; /* The pages before the transaction. */
	struct page *pages;   /* Indexed by page number, from 1. */
	bool is_unreadable;
};

/* ---- Reading ---------------------------------------------------------- */

static void fail(struct commit *c, int error)
{
	probe_note_error(c->path, error);
	c->is_unreadable = true;
}

static int open_past(struct commit *c, uint64_t tree, const char *path)
{
	const int fd = open(source_enter(&c->planner->source, tree, path),
			    O_RDONLY | O_NOFOLLOW | O_NONBLOCK);

	if (fd < 0) {
		fail(c, errno);
	}
	return fd;
}

/* Opens the database as it was before the last change of the file `fd`. */
static int open_before_change(struct commit *c, int fd)
{
	const int64_t revision = fd < 0 ? -ENODATA : get_revision_of(fd);

	if (revision <= 1) {
		fail(c, revision < 0 ? (int)-revision : ENODATA);
		return -1;
	}
	return open_past(c, (uint64_t)revision - 1, c->path);
}

/* Bytes beyond the end of the file read as zeros. */
static void read_at(struct commit *c, int fd, uint64_t at, void *out,
		    size_t len)
{
	plan_count_step(c->planner);
	memset(out, 0, len);
	if (fd >= 0 && pread(fd, out, len, (off_t)at) < 0) {
		fail(c, errno);
	}
}

static uint32_t read_field(struct commit *c, int fd, uint64_t at)
{
	uint8_t bytes[4];

	read_at(c, fd, at, bytes, sizeof(bytes));
	return bytes_get_be32(bytes);
}

static uint64_t read_size(struct commit *c, int fd)
{
	struct stat st = {0};

	if (fstat(fd, &st) != 0) {
		fail(c, errno);
	}
	return (uint64_t)st.st_size;
}

static uint32_t read_database_page_size(struct commit *c)
{
	const uint32_t size =
		read_field(c, c->database, DATABASE_PAGE_SIZE) >> 16;

	return size == 1 ? PAGE_MAX : size;
}

static bool page_differs(struct commit *c, int a, int b, uint64_t number)
{
	static char of_a[PAGE_MAX];
	static char of_b[PAGE_MAX];

	read_at(c, a, (number - 1) * c->page_size, of_a, c->page_size);
	read_at(c, b, (number - 1) * c->page_size, of_b, c->page_size);
	return memcmp(of_a, of_b, c->page_size) != 0;
}

/* ---- The pages that the commit can write (commit.h, rule 3) -------------- */

/*
 * Notes which pages the journal has saved, and where. Returns true if the
 * journal ends with synced records, as it does at a commit.
 */
static bool mark_saved(struct commit *c)
{
	const uint64_t size = read_size(c, c->journal);
	const uint32_t header = read_field(c, c->journal, JOURNAL_HEADER_SIZE);
	uint64_t at = 0;

	while (header > 0 && read_field(c, c->journal, at) == JOURNAL_MAGIC) {
		uint32_t left = read_field(c, c->journal, at + JOURNAL_RECORDS);

		for (at += header; left > 0 && at < size; left--) {
			const uint32_t n = read_field(c, c->journal, at);

			if (n == 0) {
				return false;
			}
			if (n <= c->pages_n && c->pages[n].saved_at == 0) {
				c->pages[n].saved_at = at + 4;
			}
			/*
			 * A record has the page's number, contents and
			 * checksum.
			 */
			at += 4 + c->page_size + 4;
		}
		if (at >= size) {
			return left == 0;
		}
		at = roundup(at, header);
	}
	return false;
}

/*
 * Returns page `n` in a static buffer, as it was before the transaction if
 * `is_old` is set, and otherwise as it was afterwards.
 */
static const uint8_t *read_page(struct commit *c, uint64_t n, bool is_old)
{
	static uint8_t page[PAGE_MAX];

	if (is_old && c->pages[n].saved_at != 0) {
		read_at(c, c->journal, c->pages[n].saved_at, page,
			c->page_size);
	} else {
		read_at(c, c->database, (n - 1) * c->page_size, page,
			c->page_size);
	}
	return page;
}

/* Marks the pages on SQLite's free list. Returns false if that is broken. */
static bool mark_free(struct commit *c, bool is_old)
{
	uint32_t trunk =
		bytes_get_be32(read_page(c, 1, is_old) + DATABASE_FIRST_TRUNK);

	for (uint32_t seen = 0;
	     trunk != 0 && trunk <= c->pages_n && seen < c->pages_n; seen++) {
		const uint8_t *page = read_page(c, trunk, is_old);
		const size_t leaves_n =
			MIN(bytes_get_be32(page + TRUNK_LEAVES_N),
			    (c->page_size - TRUNK_LEAVES) / 4);

		for (size_t i = 0; i < leaves_n; i++, seen++) {
			const uint32_t n =
				bytes_get_be32(page + TRUNK_LEAVES + 4 * i);

			if (n <= c->pages_n) {
				c->pages[n].was_free |= is_old;
				c->pages[n].is_free |= !is_old;
			}
		}
		trunk = bytes_get_be32(page);
	}
	return trunk == 0;
}

/* ---- The verdict ------------------------------------------------------- */

/* Returns the highest page below `n` that the commit can write, or 0. */
static uint32_t page_below(const struct commit *c, uint32_t n)
{
	while (n-- > 1) {
		if (n > c->old_pages_n || c->pages[n].saved_at != 0 ||
		    c->pages[n].was_free) {
			return n;
		}
	}
	return 0;
}

/*
 * Returns whether `before` and the database differ in a page from `first` to
 * `last` that the commit can write.
 */
static bool any_differs(struct commit *c, int before, uint32_t first,
			uint32_t last)
{
	for (uint32_t n = page_below(c, last + 1); n >= first;
	     n = page_below(c, n)) {
		if (page_differs(c, before, c->database, n)) {
			return true;
		}
	}
	return false;
}

/*
 * Returns true if the last write has reached the highest page that the commit
 * must write, or the write before it the second highest, and so on (commit.h).
 * Moves c->database back by one version for each write.
 */
static bool match_last_writes(struct commit *c, uint32_t last_page)
{
	uint32_t n = page_below(c, last_page + 1);

	while (n > 1 && c->pages[n].is_free) {
		n = page_below(c, n);
	}
	for (unsigned i = 0; n > 0 && i < WRITES_MAX; i++) {
		const bool is_write = get_revision_of(c->database) >
				      (int64_t)c->only_writes_after;
		const int before = open_before_change(c, c->database);
		const bool is_first = page_differs(c, before, c->database, 1);
		const bool is_match =
			is_first ? n == 1
				 : any_differs(c, before, n, last_page);

		(void)close(c->database);
		c->database = before;
		if (is_match || is_first || !is_write) {
			return is_match;
		}
		n = MAX(page_below(c, n), 1);
	}
	return false;
}

/*
 * Returns true if the commit is proven complete. `has_outlived` says that the
 * transaction went on after its journal was removed, so that the journal may
 * lack some pages.
 */
static bool prove_complete(struct commit *c, bool has_outlived)
{
	const uint32_t last_page = read_field(c, c->database, DATABASE_PAGES);

	c->page_size = read_field(c, c->journal, JOURNAL_PAGE_SIZE);
	if (read_field(c, c->journal, 0) != JOURNAL_MAGIC ||
	    c->page_size < SQLITE_PAGE_MIN || c->page_size > PAGE_MAX) {
		return false;
	}
	/*
	 * After a VACUUM to another page size, the page numbers of the journal
	 * and the database do not match.
	 */
	if (c->page_size != read_database_page_size(c)) {
		return false;
	}
	c->pages_n = (uint32_t)MIN(read_size(c, c->database) / c->page_size,
				   PAGES_MAX);
	if (last_page == 0 || last_page > c->pages_n) {
		return false;
	}
	c->old_pages_n = read_field(c, c->journal, JOURNAL_OLD_PAGES);
	c->pages = check_calloc(c->pages_n + 1, sizeof(*c->pages));
	if (!mark_saved(c) && has_outlived) {
		return false;
	}
	return mark_free(c, true) && mark_free(c, false) &&
	       match_last_writes(c, last_page);
}

enum commit_state commit_judge(struct planner *p, const struct mark *journal,
			       const struct mark *database, uint64_t tree)
{
	struct commit c = {
		.planner = p,
		.path = database->path,
		.only_writes_after =
			MAX(database->last_non_write, p->source.tree),
		.page_size = SQLITE_PAGE_MIN,
	};
	enum commit_state state = COMMIT_UNPROVEN;
	bool has_begun;
	int before;

	if (!checks_is_live_journal(
		    source_enter(&p->source, journal->before, journal->path))) {
		return COMMIT_NOT_BEGUN;
	}
	c.journal = open_past(&c, journal->before, journal->path);
	c.database = open_past(&c, tree, database->path);
	before = open_before_change(&c, c.journal);
	has_begun = page_differs(&c, before, c.database, 1);
	if (c.is_unreadable) {
		state = COMMIT_UNREADABLE;
	} else if (!has_begun) {
		state = COMMIT_NOT_BEGUN;
	} else if (prove_complete(&c, tree != journal->before) &&
		   !c.is_unreadable) {
		state = COMMIT_COMPLETE;
	}
	free(c.pages);
	(void)close(before);
	(void)close(c.database);
	(void)close(c.journal);
	return state;
}
