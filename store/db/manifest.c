/*
 * Converts a manifest of a newer RocksDB so that RocksDB 7.8 can read it.
 *
 * The manifest lists the smallest and the largest key of each table, with a
 * sequence number and a type. If a compaction of RocksDB 9.10 begins a table
 * inside a range deletion, it stores a placeholder as that type, which 7.8
 * rejects as corrupt (facebook/rocksdb issue 14101). The placeholder only has
 * to sort before the records with the same key and sequence number. The type of
 * a range deletion does that too, so it takes the placeholder's place.
 *
 * The conversion changes type 26 to 15, in each snapshot that a node sends and
 * in a database that it could not open otherwise.
 *
 * The file consists of blocks of 32 KiB, which hold checksummed fragments. The
 * fragments' contents form one sequence of tagged fields. Sources:
 * db/log_format.h and db/version_edit.cc of RocksDB.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "store/base/bytes.h"
#include "store/base/check.h"
#include "store/base/file.h"
#include "store/db/db_i.h"

enum {
	/* Enough for a million tables. */
	MANIFEST_BYTES_MAX = 256 * 1024 * 1024,
	BLOCK_BYTES = 32 * 1024,
	/* A fragment's header: checksum, length and kind. */
	LENGTH_AT = 4,
	KIND_AT = 6,
	HEADER_BYTES = 7,
	/* A key ends with its type and 7 bytes of sequence number. */
	KEY_TRAILER_BYTES = 8,
	TYPE_RANGE_DELETION = 0x0f, /* The highest that the store writes. */
};

enum tag {
	TAG_COMPARATOR = 1,
	TAG_LOG = 2,
	TAG_NEXT_FILE = 3,
	TAG_LAST_SEQUENCE = 4,
	TAG_DELETED_TABLE = 6,
	TAG_PREVIOUS_LOG = 9,
	TAG_OLDEST_LOG = 10,
	TAG_NEW_TABLE = 103,
	TAG_FAMILY = 200,
	TAG_LAST_FAMILY = 203,
	TAG_IS_OPTIONAL = 1 << 13, /* A flag. The field is a string. */
	TAG_END_OF_TABLE = 1,      /* Among the properties of a new table. */
};

struct manifest {
	uint8_t *bytes;
	size_t size;
	size_t fragment; /* The offset of the current fragment's header. */
	size_t at;       /* The offset of the next byte. */
	size_t end;      /* The offset of the fragment's end. */
	/* At the end, or at something invalid, which RocksDB will report. */
	bool stopped;
	bool changed;
};

/* Computes the masked CRC-32C of the current fragment's kind and contents. */
static uint32_t checksum(const struct manifest *m)
{
	uint32_t crc = UINT32_MAX;

	for (size_t i = m->fragment + KIND_AT; i < m->end; i++) {
		crc ^= m->bytes[i];
		for (int bit = 0; bit < 8; bit++) {
			crc = (crc >> 1) ^ ((crc & 1) * 0x82f63b78);
		}
	}
	crc = ~crc;
	return ((crc >> 15) | (crc << 17)) + 0xa282ead8;
}

/* Returns false unless an intact fragment follows. */
static bool enter_fragment(struct manifest *m)
{
	const size_t left = BLOCK_BYTES - m->end % BLOCK_BYTES;
	struct bytes_reader header;
	uint32_t stored;

	m->fragment = m->end + (left < HEADER_BYTES ? left : 0);
	m->at = m->fragment + HEADER_BYTES;
	if (m->at > m->size) {
		return false;
	}
	header = bytes_reader_init(m->bytes + m->fragment, HEADER_BYTES);
	stored = bytes_get_u32(&header);
	m->end = m->at + bytes_get_u16(&header);
	return m->end <= m->size && stored == checksum(m);
}

/* Returns the next byte, or 0 once m->stopped is set. */
static uint8_t get_byte(struct manifest *m)
{
	while (!m->stopped && m->at == m->end) {
		m->stopped = !enter_fragment(m);
	}
	return m->stopped ? 0 : m->bytes[m->at++];
}

static uint64_t get_number(struct manifest *m)
{
	uint64_t number = 0;
	uint8_t byte = 0x80;

	for (int shift = 0; (byte & 0x80) != 0 && shift < 64; shift += 7) {
		byte = get_byte(m);
		number |= (uint64_t)(byte & 0x7f) << shift;
	}
	return number;
}

static void skip_numbers(struct manifest *m, unsigned n)
{
	for (; n > 0; n--) {
		(void)get_number(m);
	}
}

static void skip_bytes(struct manifest *m, uint64_t n)
{
	for (; n > 0 && !m->stopped; n--) {
		(void)get_byte(m);
	}
}

static void convert_key(struct manifest *m)
{
	skip_bytes(m, get_number(m) - KEY_TRAILER_BYTES);
	if (get_byte(m) > TYPE_RANGE_DELETION) {
		struct bytes_writer header =
			bytes_writer_init(m->bytes + m->fragment, LENGTH_AT);

		m->bytes[m->at - 1] = TYPE_RANGE_DELETION;
		bytes_put_u32(&header, checksum(m));
		m->changed = true;
	}
	skip_bytes(m, KEY_TRAILER_BYTES - 1);
}

static void convert_table(struct manifest *m)
{
	skip_numbers(m, 3); /* The level, the file's number and its size. */
	convert_key(m);
	convert_key(m);
	skip_numbers(m, 2); /* The range of sequence numbers. */
	while (!m->stopped && get_number(m) != TAG_END_OF_TABLE) {
		skip_bytes(m, get_number(m));
	}
}

static void convert_field(struct manifest *m)
{
	const uint64_t tag = get_number(m);

	switch (tag) {
	case TAG_LOG:
	case TAG_NEXT_FILE:
	case TAG_LAST_SEQUENCE:
	case TAG_PREVIOUS_LOG:
	case TAG_OLDEST_LOG:
	case TAG_FAMILY:
	case TAG_LAST_FAMILY:
		skip_numbers(m, 1);
		break;
	case TAG_DELETED_TABLE:
		skip_numbers(m, 2);
		break;
	case TAG_NEW_TABLE:
		convert_table(m);
		break;
	default:
		m->stopped |=
			tag != TAG_COMPARATOR && (tag & TAG_IS_OPTIONAL) == 0;
		skip_bytes(m, get_number(m));
	}
}

/* ---- Files ----------------------------------------------------------- */

static int find_manifest(const char *dir, char path[PATH_MAX])
{
	char name[NAME_MAX + 2];
	int rv;

	(void)snprintf(path, PATH_MAX, "%s/CURRENT", dir);
	rv = file_read_text(path, name, sizeof(name));
	if (rv != 0) {
		return rv;
	}
	name[strcspn(name, "/\n")] = '\0';
	return snprintf(path, PATH_MAX, "%s/%s", dir, name) < PATH_MAX
		       ? 0
		       : -ENAMETOOLONG;
}

/* The caller frees m->bytes, also after an error. */
static int read_manifest(const char *path, struct manifest *m)
{
	const int fd = open(path, O_RDONLY | O_CLOEXEC);
	struct stat st;
	int rv = -EIO;

	if (fd < 0) {
		return -errno;
	}
	if (fstat(fd, &st) == 0 && st.st_size > 0 &&
	    st.st_size <= MANIFEST_BYTES_MAX) {
		m->size = (size_t)st.st_size;
		m->bytes = check_malloc(m->size);
		rv = file_read(fd, m->bytes, m->size, 0);
	}
	(void)close(fd);
	return rv;
}

int db_manifest_convert(const char *dir, struct err *err)
{
	struct manifest m = {.bytes = NULL};
	char path[PATH_MAX];
	int rv = find_manifest(dir, path);

	if (rv == 0) {
		rv = read_manifest(path, &m);
	}
	while (rv == 0 && !m.stopped) {
		convert_field(&m);
	}
	if (m.changed) {
		rv = file_replace(path, m.bytes, m.size);
	}
	free(m.bytes);
	if (rv == 0) {
		return 0;
	}
	err_set(err, ERR_EXIT_FAILURE, "%s: cannot convert the manifest: %s",
		dir, strerror(-rv));
	return rv == -ENOSPC ? rv : -EIO;
}
