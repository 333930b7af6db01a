/* Encodes and decodes the parts of a backup; see format.h. */
#include "store/backup/format.h"

#include <errno.h>
#include <inttypes.h>

#include <xxhash.h>

#include "store/base/check.h"
#include "store/format/version.h"

#define MAGIC "HUFFBACK"

enum {
	MAGIC_LEN = sizeof(MAGIC) - 1,
	SUMMED_LEN = BACKUP_HEADER_LEN - BACKUP_CHECKSUM_LEN,
	INO_LEN = 8,
	BLOCK_NUMBER_LEN = 4,
};

/* Leaves room for the counters of a restored cluster to grow. */
#define COUNTER_MAX ((uint64_t)1 << 60)

bool backup_has_family(enum family family)
{
	switch (family) {
	case FAMILY_INODE:
	case FAMILY_DENTRY:
	case FAMILY_XATTR:
	case FAMILY_DATA:
	case FAMILY_NAME:
	case FAMILY_EXPIRY:
		return true;
	case FAMILY_META:
	case FAMILY_ORPHAN:
	case FAMILY_SESSION:
	case FAMILY_LOCK:
	case FAMILY_HISTORY:
	case FAMILY_COUNT:
		break;
	}
	return false;
}

/* ---- Header ----------------------------------------------------------- */

uint64_t backup_header_encode(const struct backup_header *header,
			      uint8_t out[BACKUP_HEADER_LEN])
{
	struct bytes_writer w = bytes_writer_init(out, BACKUP_HEADER_LEN);
	uint8_t state[RECORD_STATE_MAX];
	uint64_t checksum;

	bytes_put(&w, MAGIC, MAGIC_LEN);
	bytes_put_u32(&w, BACKUP_FORMAT_VERSION);
	bytes_put_u32(&w, header->cluster_version);
	bytes_put_u64(&w, header->cluster_id);
	bytes_put_u64(&w, (uint64_t)header->time_ns);
	(void)record_state_encode(&header->state, state);
	bytes_put(&w, state, RECORD_STATE_LEN);
	checksum = XXH3_64bits(out, SUMMED_LEN);
	bytes_put_u64(&w, checksum);
	CHECK(!w.failed && w.left == 0);
	return checksum;
}

static int check_version(const char *what, uint32_t version, uint32_t newest,
			 struct err *err)
{
	if (version <= newest) {
		return 0;
	}
	return FAIL_WITH(-EOPNOTSUPP, err, ERR_EXIT_MISMATCH,
			 "%s %" PRIu32 " is newer than this program's %" PRIu32
			 "; upgrade huffleraft",
			 what, version, newest);
}

static int corrupt(struct err *err, const char *text)
{
	return FAIL_WITH(-EBADMSG, err, ERR_EXIT_CORRUPT, "%s", text);
}

int backup_header_decode(const uint8_t buf[BACKUP_HEADER_LEN],
			 struct backup_header *out, uint64_t *checksum,
			 struct err *err)
{
	struct bytes_reader r = bytes_reader_init(
		buf + MAGIC_LEN, BACKUP_HEADER_LEN - MAGIC_LEN);
	const uint32_t format = bytes_get_u32(&r);
	const uint8_t *state;
	int rv;

	out->cluster_version = bytes_get_u32(&r);
	out->cluster_id = bytes_get_u64(&r);
	out->time_ns = (int64_t)bytes_get_u64(&r);
	state = bytes_get(&r, RECORD_STATE_LEN);
	*checksum = bytes_get_u64(&r);
	if (memcmp(buf, MAGIC, MAGIC_LEN) != 0) {
		return corrupt(err, "not a huffleraft backup");
	}
	if (*checksum != XXH3_64bits(buf, SUMMED_LEN)) {
		return corrupt(err, "corrupt: wrong checksum of the header");
	}
	rv = check_version("backup format", format, BACKUP_FORMAT_VERSION, err);
	if (rv == 0) {
		rv = check_version("cluster version", out->cluster_version,
				   CLUSTER_VERSION_NEWEST, err);
	}
	if (rv != 0) {
		return rv;
	}
	if (format == 0 || out->cluster_version < CLUSTER_VERSION_FIRST ||
	    record_state_decode(&out->state, state, RECORD_STATE_LEN) != 0 ||
	    out->state.inodes == 0 || out->state.index > COUNTER_MAX ||
	    out->state.term > COUNTER_MAX ||
	    out->state.next_ino > COUNTER_MAX) {
		return corrupt(err, "corrupt: invalid header");
	}
	return 0;
}

/* ---- Chunks ----------------------------------------------------------- */

size_t backup_chunk_seal(uint8_t *chunk, size_t len, uint64_t *checksum)
{
	const size_t summed = BACKUP_LENGTH_LEN + len;
	struct bytes_writer w = bytes_writer_init(chunk, BACKUP_LENGTH_LEN);

	bytes_put_u32(&w, (uint32_t)len);
	*checksum = XXH3_64bits_withSeed(chunk, summed, *checksum);
	w = bytes_writer_init(chunk + summed, BACKUP_CHECKSUM_LEN);
	bytes_put_u64(&w, *checksum);
	return summed + BACKUP_CHECKSUM_LEN;
}

bool backup_chunk_verify(const uint8_t *chunk, size_t len, uint64_t *checksum)
{
	const size_t summed = BACKUP_LENGTH_LEN + len;
	struct bytes_reader r =
		bytes_reader_init(chunk + summed, BACKUP_CHECKSUM_LEN);

	*checksum = XXH3_64bits_withSeed(chunk, summed, *checksum);
	return bytes_get_u64(&r) == *checksum;
}

/* ---- Records ---------------------------------------------------------- */

static bool is_state(const struct backup_record *record)
{
	struct record_state state;
	struct key key;

	key_state(&key);
	return record->key_len == 1 + key.len &&
	       record->key[0] == FAMILY_META &&
	       memcmp(record->key + 1, key.bytes, key.len) == 0 &&
	       record_state_decode(&state, record->value, record->len) == 0 &&
	       state.revision <= COUNTER_MAX && state.fence <= COUNTER_MAX;
}

bool backup_record_is_valid(const struct backup_record *record)
{
	struct record_dentry dentry;
	struct record_xattrs xattrs;
	struct record_expiry expiry;
	struct record_inode inode;
	struct record_name name;
	const char *rest; /* The key after the inode number. */
	size_t rest_len;

	if (record->key_len < 1 + INO_LEN ||
	    record->key_len > ENCODED_KEY_MAX) {
		return is_state(record);
	}
	rest = (const char *)record->key + 1 + INO_LEN;
	rest_len = record->key_len - 1 - INO_LEN;
	switch (record->key[0]) {
	case FAMILY_INODE:
		return rest_len == 0 &&
		       record_inode_decode(&inode,
					   bytes_get_be64(record->key + 1),
					   record->value, record->len) == 0;
	case FAMILY_DENTRY:
		return command_is_name(rest, rest_len) &&
		       record_dentry_decode(&dentry, record->value,
					    record->len) == 0;
	case FAMILY_XATTR:
		if (rest_len == 0) {
			return record_xattrs_decode(&xattrs, record->value,
						    record->len) == 0;
		}
		return store_xattr_check(rest, rest_len) == 0 &&
		       record->len <= COMMAND_XATTR_MAX;
	case FAMILY_DATA:
		return rest_len == BLOCK_NUMBER_LEN && record->len > 0 &&
		       record->len <= BLOCK_SIZE;
	case FAMILY_NAME:
		if (rest_len == 0) {
			return record_name_decode(&name, record->value,
						  record->len) == 0;
		}
		return record->len == 0 &&
		       record_name_decode(&name, rest, rest_len) == 0;
	case FAMILY_EXPIRY:
		return rest_len == 0 &&
		       record_expiry_decode(&expiry, record->value,
					    record->len) == 0;
	default:
		return false;
	}
}

void backup_record_encode(struct bytes_writer *w,
			  const struct backup_record *record)
{
	bytes_put_u16(w, (uint16_t)record->key_len);
	bytes_put_u32(w, (uint32_t)record->len);
	bytes_put(w, record->key, record->key_len);
	bytes_put(w, record->value, record->len);
}

int backup_record_decode(struct bytes_reader *r, struct backup_record *out)
{
	out->key_len = bytes_get_u16(r);
	out->len = bytes_get_u32(r);
	out->key = bytes_get(r, out->key_len);
	out->value = bytes_get(r, out->len);
	return !r->failed && backup_record_is_valid(out) ? 0 : -EBADMSG;
}
