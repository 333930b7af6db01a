/*
 * Stores Raft's current term and vote in a file with two slots.
 *
 * A save writes and syncs the first slot, then the second; opening the file
 * does the same with the value it found. After a successful save both slots
 * hold the new value. If one slot is invalid, from an interrupted save or from
 * corruption, the other holds the last successful save or a later one. The file
 * is rejected only if both are invalid.
 *
 * Thread: loop, after vote_open().
 */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <xxhash.h>

#include "cluster/disk/vote.h"
#include "store/base/bytes.h"
#include "store/base/check.h"
#include "store/base/file.h"

enum { VERSION = 1, SLOT_BYTES = 4096, SLOTS = 2, CHECKSUM_AT = 40 };

static const uint8_t magic[8] = {'H', 'U', 'F', 'F', 'V', 'O', 'T', '\n'};

struct slot {
	uint64_t sequence;
	uint64_t term;
	uint64_t voted_for;
};

struct vote {
	int fd;
	struct slot newest;
};

static void encode(const struct slot *slot, uint8_t *out)
{
	struct bytes_writer w = bytes_writer_init(out, SLOT_BYTES);

	memset(out, 0, SLOT_BYTES);
	bytes_put(&w, magic, sizeof(magic));
	bytes_put_u32(&w, VERSION);
	bytes_put_u32(&w, 0);
	bytes_put_u64(&w, slot->sequence);
	bytes_put_u64(&w, slot->term);
	bytes_put_u64(&w, slot->voted_for);
	bytes_put_u64(&w, XXH3_64bits(out, CHECKSUM_AT));
}

/* Errors: -EBADMSG, -EOPNOTSUPP. */
static int decode(const uint8_t *buf, struct slot *out)
{
	struct bytes_reader r = bytes_reader_init(buf, SLOT_BYTES);
	uint32_t version;

	if (memcmp(bytes_get(&r, sizeof(magic)), magic, sizeof(magic)) != 0) {
		return -EBADMSG;
	}
	version = bytes_get_u32(&r);
	(void)bytes_get_u32(&r);
	out->sequence = bytes_get_u64(&r);
	out->term = bytes_get_u64(&r);
	out->voted_for = bytes_get_u64(&r);
	if (bytes_get_u64(&r) != XXH3_64bits(buf, CHECKSUM_AT)) {
		return -EBADMSG;
	}
	return version == VERSION ? 0 : -EOPNOTSUPP;
}

static int write_slot(int fd, const struct slot *slot, unsigned which)
{
	uint8_t block[SLOT_BYTES];
	int rv;

	encode(slot, block);
	rv = file_write(fd, block, sizeof(block), (uint64_t)which * SLOT_BYTES);
	if (rv == 0 && fdatasync(fd) != 0) {
		rv = -errno;
	}
	return rv;
}

static int write_both(int fd, const struct slot *slot)
{
	int rv = write_slot(fd, slot, 0);

	return rv == 0 ? write_slot(fd, slot, 1) : rv;
}

int vote_create(const char *path, uint64_t term)
{
	const struct slot none = {.sequence = 1, .term = term};
	uint8_t both[SLOTS * SLOT_BYTES];

	encode(&none, both);
	encode(&none, both + SLOT_BYTES);
	return file_create_in_place(path, both, sizeof(both));
}

/* Errors: -EBADMSG, -EOPNOTSUPP, or a read error such as -EIO. */
static int read_slot(int fd, struct slot *out, unsigned which)
{
	uint8_t block[SLOT_BYTES];
	int rv = file_read(fd, block, sizeof(block),
			   (uint64_t)which * SLOT_BYTES);

	return rv == 0 ? decode(block, out) : rv;
}

/* Reads the newest valid slot. */
static int read_newest(int fd, struct slot *out, bool *torn)
{
	struct slot slots[SLOTS];
	int rvs[SLOTS];
	unsigned best = 0;

	for (unsigned i = 0; i < SLOTS; i++) {
		rvs[i] = read_slot(fd, &slots[i], i);
		if (rvs[i] == -EOPNOTSUPP) {
			return rvs[i];
		}
	}
	if (rvs[0] != 0 && rvs[1] != 0) {
		return rvs[0] == -EBADMSG ? rvs[1] : rvs[0];
	}
	if (rvs[0] != 0 ||
	    (rvs[1] == 0 && slots[1].sequence > slots[0].sequence)) {
		best = 1;
	}
	*out = slots[best];
	*torn = rvs[0] != 0 || rvs[1] != 0 ||
		slots[0].sequence != slots[1].sequence;
	return 0;
}

static int load(struct vote *vote, bool *torn)
{
	struct stat st;

	if (fstat(vote->fd, &st) != 0) {
		return -errno;
	}
	if (!S_ISREG(st.st_mode) || st.st_size != (off_t)SLOTS * SLOT_BYTES) {
		return -EBADMSG;
	}
	return read_newest(vote->fd, &vote->newest, torn);
}

/* Returns the vote in *out, or frees it and describes the error `rv`. */
static int finish_open(struct vote *vote, const char *path, int rv,
		       struct vote **out, struct err *err)
{
	if (rv == 0) {
		*out = vote;
		return 0;
	}
	if (rv == -ENOENT) {
		err_set(err, ERR_EXIT_CORRUPT, "%s: missing", path);
	} else if (rv == -EOPNOTSUPP) {
		err_set(err, ERR_EXIT_MISMATCH,
			"%s: written by a newer version of huffleraft", path);
	} else {
		(void)file_error(err, path, rv);
	}
	vote_close(vote);
	return rv;
}

int vote_open(struct vote **out, const char *path, struct err *err)
{
	struct vote *vote = check_calloc(1, sizeof(*vote));
	bool torn;
	int rv = 0;

	vote->fd = open(path, O_RDWR | O_CLOEXEC);
	if (vote->fd < 0 && errno == ENOENT) {
		rv = vote_create(path, 0);
		vote->fd = rv == 0 ? open(path, O_RDWR | O_CLOEXEC) : -1;
	}
	if (rv == 0) {
		rv = vote->fd < 0 ? -errno : load(vote, &torn);
	}
	/* Write it again: even a valid slot may be only in the page cache. */
	if (rv == 0) {
		rv = write_both(vote->fd, &vote->newest);
	}
	return finish_open(vote, path, rv, out, err);
}

int vote_open_read_only(struct vote **out, const char *path, bool *torn,
			struct err *err)
{
	struct vote *vote = check_calloc(1, sizeof(*vote));
	int rv;

	*torn = false;
	vote->fd = open(path, O_RDONLY | O_CLOEXEC);
	rv = vote->fd < 0 ? -errno : load(vote, torn);
	return finish_open(vote, path, rv, out, err);
}

void vote_close(struct vote *vote)
{
	if (vote == NULL) {
		return;
	}
	if (vote->fd >= 0) {
		(void)close(vote->fd); /* Each save was synced. */
	}
	free(vote);
}

uint64_t vote_term(const struct vote *vote)
{
	return vote->newest.term;
}

uint64_t vote_voted_for(const struct vote *vote)
{
	return vote->newest.voted_for;
}

int vote_save(struct vote *vote, uint64_t term, uint64_t voted_for)
{
	vote->newest.sequence++;
	vote->newest.term = term;
	vote->newest.voted_for = voted_for;
	return write_both(vote->fd, &vote->newest);
}
