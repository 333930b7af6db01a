/*
 * Fuzzes the saved state, whose file is the input. Each record of an accepted
 * file must read the same after it has been written again.
 */
#include <errno.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "fs/saved/ledger.h"
#include "store/base/check.h"
#include "tests/fuzz/fuzz.h"

static void check_copy(struct ledger *ledger)
{
	const int fd = memfd_create("copy", MFD_CLOEXEC);
	struct saved record = {0};
	struct saved copied = {0};
	struct ledger *copy;

	CHECK(ledger_open(&copy, fd) == 0);
	while (ledger_next(ledger, &record)) {
		ledger_add(copy, &record);
		CHECK(ledger_next(copy, &copied));
		CHECK(copied.kind == record.kind && copied.len == record.len);
		CHECK(memcmp(copied.numbers, record.numbers,
			     sizeof(record.numbers)) == 0);
		CHECK(memcmp(copied.bytes, record.bytes, record.len) == 0);
		ledger_drop(ledger, &(size_t){record.slot});
	}
	ledger_close(copy);
	CHECK(close(fd) == 0);
}

void fuzz_one(const uint8_t *data, size_t size)
{
	const int fd = memfd_create("input", MFD_CLOEXEC);
	struct ledger *ledger;
	int rv;

	CHECK(write(fd, data, size) == (ssize_t)size);
	rv = ledger_open(&ledger, fd);
	if (rv == 0) {
		check_copy(ledger);
		ledger_add(ledger, &(struct saved){.kind = SAVED_PAGES});
		ledger_close(ledger);
		fuzz_accept();
	} else {
		CHECK(rv == -EBADMSG || rv == -EOPNOTSUPP);
	}
	CHECK(close(fd) == 0);
}

void fuzz_make_seeds(void)
{
	const int fd = memfd_create("seed", MFD_CLOEXEC);
	struct ledger *ledger;
	uint8_t file[2048];

	CHECK(ledger_open(&ledger, fd) == 0);
	for (uint32_t kind = SAVED_HEADER + 1; kind < SAVED_KINDS; kind++) {
		ledger_add(
			ledger,
			&(struct saved){.kind = kind,
					.numbers = {1, 2},
					.bytes = (const uint8_t *)"name",
					.len = kind == SAVED_CACHED ? 4 : 0});
	}
	ledger_close(ledger);
	CHECK(pread(fd, file, sizeof(file), 0) == sizeof(file));
	fuzz_seed("kinds", file, sizeof(file));
	CHECK(close(fd) == 0);
}
