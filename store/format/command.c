/*
 * Encodes and decodes command batches. The table `shapes` lists the fields of
 * each command type, which are encoded in the order of `enum field`.
 */
#include <errno.h>
#include <string.h>

#include "store/base/bytes.h"
#include "store/base/check.h"
#include "store/format/command.h"
#include "store/format/version.h"

enum {
	COMMAND_VERSION = 2, /* Also the oldest valid version. */
	LENGTH_LEN = 4,      /* The length prefix of each command. */
	COMMON_LEN = 1 + 3 * 8,
	HAS_CALLER = 0x80, /* In the type: a user ID follows the floor. */
	CALLER_LEN = 4,
};

enum field {
	FIELD_FLAGS = 1 << 0,
	FIELD_NODE_ID = 1 << 1,
	FIELD_TARGET = 1 << 2,
	FIELD_COUNT = 1 << 3,
	FIELD_INO = 1 << 4,
	FIELD_PARENT = 1 << 5,
	FIELD_NEW_PARENT = 1 << 6,
	FIELD_OFFSET = 1 << 7,
	FIELD_OWNER = 1 << 8, /* mode, uid, gid */
	FIELD_SET = 1 << 9,   /* set, size, atime_ns, mtime_ns */
	FIELD_NAME = 1 << 10,
	FIELD_NEW_NAME = 1 << 11,
	FIELD_DATA = 1 << 12,
	FIELD_LOCK = 1 << 17, /* kind, type, owner, start, end, pid */
	FIELD_NONE =
		1 << 18, /* Tells a type without fields from an unused one. */
};

static const struct shape {
	unsigned fields;
	uint32_t flags; /* The flags valid for this type. */
} shapes[] = {
	[COMMAND_SESSION_OPEN] = {FIELD_NODE_ID, 0},
	[COMMAND_SESSION_EXPIRE] = {FIELD_TARGET, 0},
	[COMMAND_INO_RESERVE] = {FIELD_COUNT, 0},
	[COMMAND_CREATE] = {FIELD_FLAGS | FIELD_INO | FIELD_PARENT |
				    FIELD_OWNER | FIELD_NAME | FIELD_DATA,
			    COMMAND_EXCLUSIVE | COMMAND_KILL_SUID},
	[COMMAND_WRITE] = {FIELD_FLAGS | FIELD_INO | FIELD_OFFSET | FIELD_DATA,
			   COMMAND_REPLACE | COMMAND_APPEND |
				   COMMAND_KILL_SUID | COMMAND_NO_EXTEND},
	[COMMAND_SETATTR] = {FIELD_FLAGS | FIELD_INO | FIELD_OWNER | FIELD_SET,
			     COMMAND_GROW | COMMAND_BY_USER},
	[COMMAND_MKDIR] = {FIELD_PARENT | FIELD_OWNER | FIELD_NAME, 0},
	[COMMAND_UNLINK] = {FIELD_PARENT | FIELD_NAME, 0},
	[COMMAND_RMDIR] = {FIELD_PARENT | FIELD_NAME, 0},
	[COMMAND_RENAME] = {FIELD_FLAGS | FIELD_PARENT | FIELD_NEW_PARENT |
				    FIELD_NAME | FIELD_NEW_NAME,
			    COMMAND_NOREPLACE | COMMAND_EXCHANGE},
	[COMMAND_SYMLINK] = {FIELD_INO | FIELD_PARENT | FIELD_OWNER |
				     FIELD_NAME | FIELD_DATA,
			     0},
	[COMMAND_LINK] = {FIELD_INO | FIELD_PARENT | FIELD_NAME, 0},
	[COMMAND_MKNOD] = {FIELD_INO | FIELD_PARENT | FIELD_OWNER | FIELD_NAME,
			   0},
	[COMMAND_SETXATTR] = {FIELD_FLAGS | FIELD_INO | FIELD_NAME | FIELD_DATA,
			      COMMAND_XATTR_CREATE | COMMAND_XATTR_REPLACE},
	[COMMAND_REMOVEXATTR] = {FIELD_INO | FIELD_NAME, 0},
	[COMMAND_LOCK] = {FIELD_FLAGS | FIELD_INO | FIELD_LOCK,
			  COMMAND_LOCK_WAIT | COMMAND_LOCK_OWNER_GONE |
				  COMMAND_BY_USER},
	[COMMAND_LOCK_CANCEL] = {FIELD_TARGET | FIELD_INO, 0},
	[COMMAND_TRUNCATE] = {FIELD_FLAGS | FIELD_TARGET | FIELD_INO,
			      COMMAND_KILL_SUID},
	[COMMAND_RAISE_VERSION] = {FIELD_COUNT, 0},
	[COMMAND_USE_LEASES] = {FIELD_NONE, 0},
	[COMMAND_SET_EXPIRY] = {FIELD_FLAGS | FIELD_TARGET | FIELD_INO |
					FIELD_OWNER,
				COMMAND_EPHEMERAL | COMMAND_BY_USER |
					COMMAND_XATTR_CREATE |
					COMMAND_XATTR_REPLACE},
	[COMMAND_EXPIRE] = {FIELD_TARGET | FIELD_DATA, 0},
	[COMMAND_TRANSACTION] = {FIELD_OWNER | FIELD_DATA, 0},
};

static const uint32_t known_set = COMMAND_SET_MODE | COMMAND_SET_UID |
				  COMMAND_SET_GID | COMMAND_SET_SIZE |
				  COMMAND_SET_ATIME | COMMAND_SET_MTIME |
				  COMMAND_SET_ATIME_NOW | COMMAND_SET_MTIME_NOW;

static const struct shape *shape_of(unsigned type)
{
	if (type < COMMAND_SESSION_OPEN || type >= ARRAY_SIZE(shapes) ||
	    shapes[type].fields == 0) {
		return NULL;
	}
	return &shapes[type];
}

bool lock_is_valid(const struct store_lock *lock)
{
	if (lock->start > lock->end || lock->end > LOCK_END_MAX ||
	    lock->type < LOCK_TYPE_SHARED || lock->type > LOCK_TYPE_UNLOCK) {
		return false;
	}
	return lock->kind == LOCK_KIND_POSIX ||
	       (lock->kind == LOCK_KIND_FLOCK && lock->start == 0 &&
		lock->end == LOCK_END_MAX);
}

size_t command_size(const struct command *command)
{
	static const struct {
		unsigned field;
		size_t len;
	} lengths[] = {
		{FIELD_FLAGS, 4},      {FIELD_NODE_ID, 8},  {FIELD_TARGET, 8},
		{FIELD_COUNT, 4},      {FIELD_INO, 8},      {FIELD_PARENT, 8},
		{FIELD_OFFSET, 8},     {FIELD_OWNER, 12},   {FIELD_SET, 28},
		{FIELD_NAME, 2},       {FIELD_NEW_NAME, 2}, {FIELD_DATA, 4},
		{FIELD_NEW_PARENT, 8}, {FIELD_LOCK, 30},
	};
	const struct shape *shape = shape_of(command->type);
	size_t size = LENGTH_LEN + COMMON_LEN +
		      (command->has_caller ? CALLER_LEN : 0);

	CHECK(shape != NULL);
	for (size_t i = 0; i < ARRAY_SIZE(lengths); i++) {
		if ((shape->fields & lengths[i].field) != 0) {
			size += lengths[i].len;
		}
	}
	if ((shape->fields & FIELD_NAME) != 0) {
		size += command->name_len;
	}
	if ((shape->fields & FIELD_NEW_NAME) != 0) {
		size += command->new_name_len;
	}
	if ((shape->fields & FIELD_DATA) != 0) {
		size += command->data_len;
	}
	return size;
}

void command_batch_begin(struct command_batch *batch, uint8_t *buf, size_t size)
{
	CHECK(size >= COMMAND_HEADER);
	*batch = (struct command_batch){
		.buf = buf, .size = size, .used = COMMAND_HEADER};
}

static void put_fixed_fields(struct bytes_writer *w, const struct command *c,
			     unsigned fields)
{
	if ((fields & FIELD_FLAGS) != 0) {
		bytes_put_u32(w, c->flags);
	}
	if ((fields & FIELD_NODE_ID) != 0) {
		bytes_put_u64(w, c->node_id);
	}
	if ((fields & FIELD_TARGET) != 0) {
		bytes_put_u64(w, c->target);
	}
	if ((fields & FIELD_COUNT) != 0) {
		bytes_put_u32(w, c->count);
	}
	if ((fields & FIELD_INO) != 0) {
		bytes_put_u64(w, c->ino);
	}
	if ((fields & FIELD_PARENT) != 0) {
		bytes_put_u64(w, c->parent);
	}
	if ((fields & FIELD_NEW_PARENT) != 0) {
		bytes_put_u64(w, c->new_parent);
	}
	if ((fields & FIELD_OFFSET) != 0) {
		bytes_put_u64(w, c->offset);
	}
	if ((fields & FIELD_OWNER) != 0) {
		bytes_put_u32(w, c->mode);
		bytes_put_u32(w, c->uid);
		bytes_put_u32(w, c->gid);
	}
	if ((fields & FIELD_SET) != 0) {
		bytes_put_u32(w, c->set);
		bytes_put_u64(w, c->size);
		bytes_put_u64(w, (uint64_t)c->atime_ns);
		bytes_put_u64(w, (uint64_t)c->mtime_ns);
	}
}

static void put_lock(struct bytes_writer *w, const struct store_lock *lock)
{
	bytes_put_u8(w, lock->kind);
	bytes_put_u8(w, lock->type);
	bytes_put_u64(w, lock->owner);
	bytes_put_u64(w, lock->start);
	bytes_put_u64(w, lock->end);
	bytes_put_u32(w, lock->pid);
}

void command_batch_add(struct command_batch *batch,
		       const struct command *command)
{
	const struct shape *shape = shape_of(command->type);
	size_t size = command_size(command);
	struct bytes_writer w =
		bytes_writer_init(batch->buf + batch->used, size);

	CHECK(batch->n < COMMAND_BATCH_MAX);
	CHECK(batch->size - batch->used >= size);
	bytes_put_u32(&w, (uint32_t)(size - LENGTH_LEN));
	bytes_put_u8(&w, (uint8_t)(command->type |
				   (command->has_caller ? HAS_CALLER : 0)));
	bytes_put_u64(&w, command->session);
	bytes_put_u64(&w, command->seq);
	bytes_put_u64(&w, command->floor);
	if (command->has_caller) {
		bytes_put_u32(&w, command->caller_uid);
	}
	put_fixed_fields(&w, command, shape->fields);
	if ((shape->fields & FIELD_NAME) != 0) {
		bytes_put_u16(&w, command->name_len);
		bytes_put(&w, command->name, command->name_len);
	}
	if ((shape->fields & FIELD_NEW_NAME) != 0) {
		bytes_put_u16(&w, command->new_name_len);
		bytes_put(&w, command->new_name, command->new_name_len);
	}
	if ((shape->fields & FIELD_DATA) != 0) {
		bytes_put_u32(&w, command->data_len);
		bytes_put(&w, command->data, command->data_len);
	}
	if ((shape->fields & FIELD_LOCK) != 0) {
		put_lock(&w, &command->lock);
	}
	CHECK(!w.failed && w.left == 0);
	batch->used += size;
	batch->n++;
}

size_t command_batch_end(struct command_batch *batch, int64_t time_ns)
{
	struct bytes_writer w = bytes_writer_init(batch->buf, COMMAND_HEADER);

	bytes_put_u16(&w, COMMAND_VERSION);
	bytes_put_u16(&w, 0);
	bytes_put_u32(&w, batch->n);
	bytes_put_u64(&w, (uint64_t)time_ns);
	bytes_put_u64(&w, batch->limits.value_max);
	bytes_put_u64(&w, batch->limits.bytes_max);
	bytes_put_u64(&w, batch->limits.inodes_max);
	CHECK(!w.failed && w.left == 0);
	return batch->used;
}

int command_reader_init(struct command_reader *reader, const void *buf,
			size_t len)
{
	struct bytes_reader r = bytes_reader_init(buf, len);
	uint16_t version = bytes_get_u16(&r);
	uint16_t reserved = bytes_get_u16(&r);
	uint32_t n = bytes_get_u32(&r);
	int64_t time_ns = (int64_t)bytes_get_u64(&r);
	struct command_limits limits;

	if (r.failed || version < COMMAND_VERSION) {
		return -EBADMSG;
	}
	if (version > COMMAND_VERSION) {
		return -EOPNOTSUPP;
	}
	limits.value_max = bytes_get_u64(&r);
	limits.bytes_max = bytes_get_u64(&r);
	limits.inodes_max = bytes_get_u64(&r);
	/* Reject a count that cannot fit in the remaining bytes. */
	if (r.failed || reserved != 0 || n > COMMAND_BATCH_MAX ||
	    n > r.left / (LENGTH_LEN + COMMON_LEN) || (n == 0 && r.left > 0)) {
		return -EBADMSG;
	}
	reader->at = r.at;
	reader->left = r.left;
	reader->n = n;
	reader->time_ns = time_ns;
	reader->limits = limits;
	return 0;
}

static void get_fixed_fields(struct bytes_reader *r, struct command *c,
			     unsigned fields)
{
	if ((fields & FIELD_FLAGS) != 0) {
		c->flags = bytes_get_u32(r);
	}
	if ((fields & FIELD_NODE_ID) != 0) {
		c->node_id = bytes_get_u64(r);
	}
	if ((fields & FIELD_TARGET) != 0) {
		c->target = bytes_get_u64(r);
	}
	if ((fields & FIELD_COUNT) != 0) {
		c->count = bytes_get_u32(r);
	}
	if ((fields & FIELD_INO) != 0) {
		c->ino = bytes_get_u64(r);
	}
	if ((fields & FIELD_PARENT) != 0) {
		c->parent = bytes_get_u64(r);
	}
	if ((fields & FIELD_NEW_PARENT) != 0) {
		c->new_parent = bytes_get_u64(r);
	}
	if ((fields & FIELD_OFFSET) != 0) {
		c->offset = bytes_get_u64(r);
	}
	if ((fields & FIELD_OWNER) != 0) {
		c->mode = bytes_get_u32(r);
		c->uid = bytes_get_u32(r);
		c->gid = bytes_get_u32(r);
	}
	if ((fields & FIELD_SET) != 0) {
		c->set = bytes_get_u32(r);
		c->size = bytes_get_u64(r);
		c->atime_ns = (int64_t)bytes_get_u64(r);
		c->mtime_ns = (int64_t)bytes_get_u64(r);
	}
}

static bool is_text(const char *name, size_t len)
{
	return len > 0 && len <= COMMAND_NAME_MAX &&
	       memchr(name, '\0', len) == NULL;
}

bool command_is_name(const char *name, size_t len)
{
	return is_text(name, len) && memchr(name, '/', len) == NULL &&
	       !(len == 1 && name[0] == '.') &&
	       !(len == 2 && name[0] == '.' && name[1] == '.');
}

static const char *get_name(struct bytes_reader *r, enum command_type type,
			    uint16_t *len)
{
	bool is_xattr = type == COMMAND_SETXATTR || type == COMMAND_REMOVEXATTR;
	const char *name;

	*len = bytes_get_u16(r);
	name = (const char *)bytes_get(r, *len);
	if (name == NULL ||
	    !(is_xattr ? is_text(name, *len) : command_is_name(name, *len))) {
		r->failed = true;
		return NULL;
	}
	return name;
}

static bool is_target(const uint8_t *data, size_t len)
{
	return data != NULL && len > 0 && len <= COMMAND_TARGET_MAX &&
	       memchr(data, '\0', len) == NULL;
}

static void get_data(struct bytes_reader *r, struct command *c)
{
	c->data_len = bytes_get_u32(r);
	c->data = bytes_get(r, c->data_len);
	if (c->data_len > COMMAND_DATA_MAX ||
	    (c->type == COMMAND_SYMLINK && !is_target(c->data, c->data_len))) {
		r->failed = true;
	}
}

/* Decodes a lock. Returns false if its kind or type is from a newer version. */
static bool get_lock(struct bytes_reader *r, struct store_lock *lock)
{
	lock->kind = bytes_get_u8(r);
	lock->type = bytes_get_u8(r);
	lock->owner = bytes_get_u64(r);
	lock->start = bytes_get_u64(r);
	lock->end = bytes_get_u64(r);
	lock->pid = bytes_get_u32(r);
	if (lock->kind > LOCK_KIND_POSIX || lock->type > LOCK_TYPE_UNLOCK) {
		return false;
	}
	if (!lock_is_valid(lock)) {
		r->failed = true;
	}
	return true;
}

static bool is_session_valid(const struct command *c)
{
	if (c->type == COMMAND_RAISE_VERSION || c->type == COMMAND_USE_LEASES) {
		return c->session == 0 && c->seq == 0 && c->floor == 0;
	}
	return c->session != 0 && c->seq != 0 && c->floor <= c->seq;
}

/* Decodes one command, which `r` spans exactly, without its length prefix. */
static int get_command(struct bytes_reader *r, struct command *c)
{
	unsigned first = bytes_get_u8(r);
	unsigned type = first & ~(unsigned)HAS_CALLER;
	const struct shape *shape = shape_of(type);
	bool is_newer = false;

	if (r->failed || first == 0) {
		return -EBADMSG;
	}
	if (shape == NULL) {
		return -EOPNOTSUPP;
	}
	memset(c, 0, sizeof(*c));
	c->type = (enum command_type)type;
	c->session = bytes_get_u64(r);
	c->seq = bytes_get_u64(r);
	c->floor = bytes_get_u64(r);
	c->has_caller = (first & HAS_CALLER) != 0;
	c->caller_uid = c->has_caller ? bytes_get_u32(r) : 0;
	get_fixed_fields(r, c, shape->fields);
	if ((shape->fields & FIELD_NAME) != 0) {
		c->name = get_name(r, c->type, &c->name_len);
	}
	if ((shape->fields & FIELD_NEW_NAME) != 0) {
		c->new_name = get_name(r, c->type, &c->new_name_len);
	}
	if ((shape->fields & FIELD_DATA) != 0) {
		get_data(r, c);
	}
	if ((shape->fields & FIELD_LOCK) != 0) {
		is_newer = !get_lock(r, &c->lock);
	}
	if (c->type == COMMAND_RAISE_VERSION) {
		is_newer = c->count > CLUSTER_VERSION_NEWEST;
	}
	if (r->failed || r->left > 0 || !is_session_valid(c) ||
	    c->count > COMMAND_RESERVE_MAX) {
		return -EBADMSG;
	}
	/* An unknown flag may change the command's meaning. */
	if ((c->flags & ~shape->flags) != 0 || (c->set & ~known_set) != 0 ||
	    is_newer) {
		return -EOPNOTSUPP;
	}
	return 0;
}

int command_reader_next(struct command_reader *reader, struct command *out)
{
	struct bytes_reader r = bytes_reader_init(reader->at, reader->left);
	struct bytes_reader body;
	struct command c;
	uint32_t len = bytes_get_u32(&r);
	const uint8_t *at = bytes_get(&r, len);
	int rv;

	CHECK(reader->n > 0);
	if (at == NULL) {
		return -EBADMSG;
	}
	body = bytes_reader_init(at, len);
	rv = get_command(&body, &c);
	if (rv != 0) {
		return rv;
	}
	if (reader->n == 1 && r.left > 0) {
		return -EBADMSG; /* Trailing bytes. */
	}
	reader->at = r.at;
	reader->left = r.left;
	reader->n--;
	*out = c;
	return 0;
}
