/*
 * The encoding of a transaction. The encoder and the decoder share one
 * validation, so the state machine accepts exactly what a client can encode.
 */
#include "store/format/transaction.h"

#include <errno.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "store/base/bytes.h"
#include "store/base/check.h"
#include "store/base/subpath.h"
#include "store/format/command.h"
#include "store/format/expiry.h"
#include "store/format/reserved.h"
#include "store/format/version.h"

enum {
	PATH_SHOWN_MAX = 200, /* Bytes of a path in an error message. */
	/* A last step with this operation holds the claim as its path. */
	OP_CLAIM = 0x7f,
	OP_GUARDED = 0x80, /* A flag: the step ends with a guard. */
	PUT_EPHEMERAL = 1 << 0,
	PUT_HAS_UMASK = 1 << 1,
};

static const struct {
	unsigned fields; /* enum transaction_field */
	bool needs_space;
	const char *edit_name;
} ops[] = {
	[TRANSACTION_IF_REVISION] = {TRANSACTION_HAS_REVISION, false, NULL},
	[TRANSACTION_IF_VALUE] = {TRANSACTION_HAS_VALUE, false, NULL},
	[TRANSACTION_PUT] = {TRANSACTION_HAS_PUT_OPTIONS |
				     TRANSACTION_HAS_VALUE,
			     true, NULL},
	[TRANSACTION_MAKE] = {TRANSACTION_HAS_ATTRIBUTES |
				      TRANSACTION_HAS_VALUE,
			      true, "make"},
	[TRANSACTION_SETATTR] = {TRANSACTION_HAS_ATTRIBUTES, false, "setattr"},
	[TRANSACTION_REMOVE] = {0, false, "remove"},
	[TRANSACTION_LINK] = {TRANSACTION_HAS_VALUE | TRANSACTION_HAS_FROM,
			      true, "link"},
	[TRANSACTION_MOVE] = {TRANSACTION_HAS_VALUE | TRANSACTION_HAS_FROM,
			      false, "move"},
	[TRANSACTION_SETXATTR] = {TRANSACTION_HAS_NAME | TRANSACTION_HAS_VALUE,
				  true, "setxattr"},
	[TRANSACTION_REMOVEXATTR] = {TRANSACTION_HAS_NAME, false,
				     "removexattr"},
};

bool transaction_has(const struct transaction_step *step,
		     enum transaction_field field)
{
	return step->op < ARRAY_SIZE(ops) &&
	       (ops[step->op].fields & field) != 0;
}

const char *transaction_edit_name(enum transaction_op op)
{
	return op < ARRAY_SIZE(ops) ? ops[op].edit_name : NULL;
}

const char *transaction_type_name(uint32_t mode)
{
	switch (mode & ~(uint32_t)ALLPERMS) {
	case S_IFREG:
		return "file";
	case S_IFDIR:
		return "dir";
	case S_IFLNK:
		return "symlink";
	case S_IFIFO:
		return "fifo";
	case S_IFSOCK:
		return "socket";
	default:
		return NULL;
	}
}

/* ---- Validation ------------------------------------------------------- */

size_t transaction_name_len(const struct transaction_step *step, size_t at)
{
	const char *name = step->path + at;
	const char *slash = memchr(name, '/', step->path_len - at);

	return slash != NULL ? (size_t)(slash - name) : step->path_len - at;
}

void transaction_explain(const struct transaction_step *step, const char *why,
			 struct err *err)
{
	err_set(err, ERR_EXIT_USAGE, "\"%.*s%s\": %s",
		(int)MIN(step->path_len, (size_t)PATH_SHOWN_MAX), step->path,
		step->path_len > PATH_SHOWN_MAX ? "..." : "", why);
}

static int reject(const struct transaction_step *step, int code,
		  const char *why, struct err *err)
{
	transaction_explain(step, why, err);
	return code;
}

static bool is_deep(const struct transaction_step *step)
{
	size_t depth = 1;

	for (size_t i = 0; i < step->path_len; i++) {
		depth += step->path[i] == '/' ? 1 : 0;
	}
	return depth > TRANSACTION_DEPTH_MAX;
}

static int check_path(const struct transaction_step *step, struct err *err)
{
	const bool is_too_deep = !transaction_is_edit(step) && is_deep(step);
	size_t len;

	if (step->path_len == 0) {
		return FAIL_WITH(-EINVAL, err, ERR_EXIT_USAGE,
				 "a path is empty");
	}
	if (step->path[0] == '/') {
		return reject(step, -EINVAL,
			      "a path must be relative to the root", err);
	}
	for (size_t at = 0; at <= step->path_len; at += len + 1) {
		len = transaction_name_len(step, at);
		if (step->path_len > EVENT_PATH_MAX || len > COMMAND_NAME_MAX ||
		    is_too_deep) {
			return reject(
				step, -ENAMETOOLONG,
				"a path may have 4095 bytes, in 64 "
				"components of up to 255 bytes; an edit's "
				"may have more components",
				err);
		}
		if (!command_is_name(step->path + at, len)) {
			return reject(step, -EINVAL,
				      "a component of the path is empty, \".\" "
				      "or \"..\", or contains a NUL byte",
				      err);
		}
	}
	if (reserved_in_root(step->path, transaction_name_len(step, 0))) {
		return reject(step, -EINVAL,
			      "this name is reserved for control files", err);
	}
	return 0;
}

/* Returns whether the paths are equal, or one is an ancestor of the other. */
static bool overlap(const struct transaction_step *a,
		    const struct transaction_step *b)
{
	return is_subpath(a->path, a->path_len, b->path, b->path_len) ||
	       is_subpath(b->path, b->path_len, a->path, a->path_len);
}

bool transaction_allows_xattr(const char *name, size_t len)
{
	static const char user[] = "user.";
	static const char builtin[] = "user.huffleraft.";
	static const char trusted[] = "trusted.";

	if (len > strlen(trusted) &&
	    memcmp(name, trusted, strlen(trusted)) == 0) {
		return true;
	}
	return len > strlen(user) && memcmp(name, user, strlen(user)) == 0 &&
	       (len < strlen(builtin) ||
		memcmp(name, builtin, strlen(builtin)) != 0);
}

static bool is_text(const void *text, size_t len, size_t len_max)
{
	return len > 0 && len <= len_max && memchr(text, '\0', len) == NULL;
}

bool transaction_is_claim(const char *text, size_t len)
{
	size_t i = 0;

	while (i < len && text[i] > ' ' && text[i] <= '~') {
		i++;
	}
	return i == len && len > 0 && len <= EVENT_CLAIM_MAX;
}

static bool is_guarded(const struct transaction_step *step)
{
	const struct transaction_guard *g = &step->guard;

	return g->is_unlocked ||
	       (g->at.parent | g->at.ino | g->from.parent | g->from.ino) != 0;
}

/* Returns what is wrong with the fields other than paths, or NULL. */
static const char *find_flaw(const struct transaction_step *step)
{
	const bool is_make = step->op == TRANSACTION_MAKE;

	if (step->op < TRANSACTION_IF_REVISION || step->op >= ARRAY_SIZE(ops)) {
		return "unknown operation";
	}
	if (is_guarded(step) && !transaction_is_edit(step)) {
		return "only an edit can have a guard";
	}
	if (step->op == TRANSACTION_PUT && step->mode > 07777) {
		return "the mode exceeds 07777";
	}
	if (step->op == TRANSACTION_PUT && step->parent_umask > 0777) {
		return "the umask exceeds 0777";
	}
	if (step->op == TRANSACTION_PUT && step->ttl_ms > EXPIRY_TTL_MAX_MS) {
		return "the TTL exceeds ten years";
	}
	if (transaction_has(step, TRANSACTION_HAS_ATTRIBUTES) &&
	    transaction_type_name(step->mode) == NULL) {
		return "a file of this type, such as a device, cannot be stored";
	}
	if (transaction_has(step, TRANSACTION_HAS_ATTRIBUTES) &&
	    (step->uid == UINT32_MAX || step->gid == UINT32_MAX)) {
		return "the owner or the group is out of range";
	}
	if (is_make && S_ISLNK(step->mode) &&
	    !is_text(step->value, step->value_len, COMMAND_TARGET_MAX)) {
		return "a link's target must have 1 to 4095 bytes other than NUL";
	}
	if (is_make && !S_ISLNK(step->mode) && !S_ISREG(step->mode) &&
	    step->value_len > 0) {
		return "only a regular file or a symbolic link has a value";
	}
	if (transaction_has(step, TRANSACTION_HAS_NAME) &&
	    (!is_text(step->name, step->name_len, COMMAND_NAME_MAX) ||
	     !transaction_allows_xattr(step->name, step->name_len))) {
		return "an attribute's name may have 255 bytes, and must begin "
		       "with \"user.\" or \"trusted.\", but not with "
		       "\"user.huffleraft.\"";
	}
	if (step->op == TRANSACTION_SETXATTR &&
	    step->value_len > COMMAND_XATTR_MAX) {
		return "an attribute's value may have 64 KiB";
	}
	return NULL;
}

int transaction_check_step(const struct transaction_step *step, struct err *err)
{
	const bool may_be_root = step->op == TRANSACTION_SETATTR ||
				 transaction_has(step, TRANSACTION_HAS_NAME);
	const char *flaw = find_flaw(step);
	int rv = may_be_root && transaction_is_root(step)
			 ? 0
			 : check_path(step, err);

	if (rv == 0 && transaction_has(step, TRANSACTION_HAS_FROM)) {
		const struct transaction_step from = transaction_from(step);

		rv = check_path(&from, err);
	}
	return rv != 0 || flaw == NULL ? rv : reject(step, -EINVAL, flaw, err);
}

/* Checks steps[i], given that the steps before it are valid. */
static int check_step(const struct transaction_step *steps, size_t i,
		      struct err *err)
{
	const struct transaction_step *step = &steps[i];
	int rv = transaction_check_step(step, err);

	for (size_t k = 0; rv == 0 && k < i; k++) {
		const struct transaction_step *other = &steps[k];

		if (transaction_is_change(step) &&
		    transaction_is_change(other) && overlap(other, step)) {
			rv = reject(step, -EINVAL,
				    "another put or delete has the same path, "
				    "or one above or below it",
				    err);
		} else if ((transaction_is_change(step) &&
			    transaction_is_edit(other)) ||
			   (transaction_is_edit(step) &&
			    transaction_is_change(other))) {
			rv = reject(step, -EINVAL,
				    "edits cannot be mixed with puts and "
				    "deletes",
				    err);
		}
	}
	return rv;
}

/* ---- Encoding --------------------------------------------------------- */

static void put_guard(struct bytes_writer *w,
		      const struct transaction_step *step)
{
	bytes_put_u8(w, step->guard.is_unlocked ? 1 : 0);
	bytes_put_u64(w, step->guard.at.parent);
	bytes_put_u64(w, step->guard.at.ino);
	if (transaction_has(step, TRANSACTION_HAS_FROM)) {
		bytes_put_u64(w, step->guard.from.parent);
		bytes_put_u64(w, step->guard.from.ino);
	}
}

static void put_options(struct bytes_writer *w,
			const struct transaction_step *step)
{
	const bool has_umask = step->parent_umask != 0;

	bytes_put_u16(w, (uint16_t)step->mode);
	bytes_put_u8(w, (step->ephemeral ? PUT_EPHEMERAL : 0) |
				(has_umask ? PUT_HAS_UMASK : 0));
	bytes_put_u64(w, step->ttl_ms);
	if (has_umask) {
		bytes_put_u16(w, (uint16_t)step->parent_umask);
	}
}

static void put_step(struct bytes_writer *w,
		     const struct transaction_step *step)
{
	bytes_put_u8(w,
		     (uint8_t)(step->op | (is_guarded(step) ? OP_GUARDED : 0)));
	bytes_put_u16(w, (uint16_t)step->path_len);
	bytes_put(w, step->path, step->path_len);
	if (transaction_has(step, TRANSACTION_HAS_REVISION)) {
		bytes_put_u64(w, step->revision);
	}
	if (transaction_has(step, TRANSACTION_HAS_PUT_OPTIONS)) {
		put_options(w, step);
	}
	if (transaction_has(step, TRANSACTION_HAS_ATTRIBUTES)) {
		bytes_put_u16(w, (uint16_t)step->mode);
		bytes_put_u32(w, step->uid);
		bytes_put_u32(w, step->gid);
		bytes_put_u64(w, (uint64_t)step->mtime_ns);
	}
	if (transaction_has(step, TRANSACTION_HAS_NAME)) {
		bytes_put_u16(w, (uint16_t)step->name_len);
		bytes_put(w, step->name, step->name_len);
	}
	if (transaction_has(step, TRANSACTION_HAS_VALUE)) {
		bytes_put_u32(w, (uint32_t)step->value_len);
		/*
		 * The cap prevents an overflow. A capped step is still too
		 * large to be accepted.
		 */
		bytes_put(w, step->value,
			  MIN(step->value_len, (size_t)COMMAND_DATA_MAX));
	}
	if (is_guarded(step)) {
		put_guard(w, step);
	}
}

size_t transaction_step_size(const struct transaction_step *step)
{
	struct bytes_writer w = bytes_writer_init(NULL, SIZE_MAX);

	put_step(&w, step);
	return SIZE_MAX - w.left;
}

int transaction_encode(const struct transaction_step *steps, size_t n,
		       uint8_t **data, size_t *len, struct err *err)
{
	struct bytes_writer w;
	size_t size = 0;
	int rv;

	if (n > TRANSACTION_STEPS_MAX) {
		return FAIL_WITH(
			-EFBIG, err, ERR_EXIT_USAGE,
			"a transaction may have %d comparisons, puts and "
			"deletes in total, not %zu",
			TRANSACTION_STEPS_MAX, n);
	}
	for (size_t i = 0; i < n; i++) {
		rv = check_step(steps, i, err);
		if (rv != 0) {
			return rv;
		}
		size += transaction_step_size(&steps[i]);
	}
	if (size > COMMAND_DATA_MAX) {
		return FAIL_WITH(
			-EFBIG, err, ERR_EXIT_USAGE,
			"the paths and values of a transaction must fit in "
			"1 MiB");
	}
	*data = check_malloc(size + 1); /* Not NULL, even without steps. */
	*len = size;
	w = bytes_writer_init(*data, size);
	for (size_t i = 0; i < n; i++) {
		put_step(&w, &steps[i]);
	}
	CHECK(!w.failed && w.left == 0);
	return 0;
}

void transaction_add_claim(const char *claim, uint8_t **data, size_t *len)
{
	const struct transaction_step step = {
		.op = (enum transaction_op)OP_CLAIM,
		.path = claim,
		.path_len = strlen(claim),
	};
	const size_t size = transaction_step_size(&step);
	struct bytes_writer w;

	if (*len + size <= COMMAND_DATA_MAX) {
		*data = check_realloc(*data, *len + size);
		w = bytes_writer_init(*data + *len, size);
		put_step(&w, &step);
		*len += size;
	}
}

/* ---- Decoding --------------------------------------------------------- */

static void get_guard(struct bytes_reader *r, struct transaction_step *step)
{
	const uint8_t is_unlocked = bytes_get_u8(r);

	step->guard.is_unlocked = is_unlocked == 1;
	step->guard.at.parent = bytes_get_u64(r);
	step->guard.at.ino = bytes_get_u64(r);
	if (transaction_has(step, TRANSACTION_HAS_FROM)) {
		step->guard.from.parent = bytes_get_u64(r);
		step->guard.from.ino = bytes_get_u64(r);
	}
	if (is_unlocked > 1 || !is_guarded(step)) {
		r->failed = true;
	}
}

static void get_options(struct bytes_reader *r, struct transaction_step *step)
{
	uint8_t flags;

	step->mode = bytes_get_u16(r);
	flags = bytes_get_u8(r);
	step->ephemeral = (flags & PUT_EPHEMERAL) != 0;
	step->ttl_ms = bytes_get_u64(r);
	if ((flags & PUT_HAS_UMASK) != 0) {
		step->parent_umask = bytes_get_u16(r);
		r->failed |= step->parent_umask == 0;
	}
	r->failed |= flags > (PUT_EPHEMERAL | PUT_HAS_UMASK);
}

static void get_step(struct bytes_reader *r, struct transaction_step *step)
{
	const uint8_t op = bytes_get_u8(r);

	*step = (struct transaction_step){.op = op & (OP_GUARDED - 1)};
	step->path_len = bytes_get_u16(r);
	step->path = (const char *)bytes_get(r, step->path_len);
	if (transaction_has(step, TRANSACTION_HAS_REVISION)) {
		step->revision = bytes_get_u64(r);
	}
	if (transaction_has(step, TRANSACTION_HAS_PUT_OPTIONS)) {
		get_options(r, step);
	}
	if (transaction_has(step, TRANSACTION_HAS_ATTRIBUTES)) {
		step->mode = bytes_get_u16(r);
		step->uid = bytes_get_u32(r);
		step->gid = bytes_get_u32(r);
		step->mtime_ns = (int64_t)bytes_get_u64(r);
	}
	if (transaction_has(step, TRANSACTION_HAS_NAME)) {
		step->name_len = bytes_get_u16(r);
		step->name = (const char *)bytes_get(r, step->name_len);
	}
	if (transaction_has(step, TRANSACTION_HAS_VALUE)) {
		step->value_len = bytes_get_u32(r);
		step->value = bytes_get(r, step->value_len);
	}
	if ((op & OP_GUARDED) != 0) {
		get_guard(r, step);
	}
}

int transaction_decode(struct transaction *out, const uint8_t *data, size_t len)
{
	struct bytes_reader r = bytes_reader_init(data, len);
	struct transaction_step step;

	memset(out->claim, 0, sizeof(out->claim));
	for (out->n = 0; r.left > 0; out->n++) {
		get_step(&r, &step);
		if (r.failed || len > COMMAND_DATA_MAX) {
			return -EINVAL;
		}
		if ((int)step.op == OP_CLAIM && r.left == 0 &&
		    !is_guarded(&step) &&
		    transaction_is_claim(step.path, step.path_len)) {
			memcpy(out->claim, step.path, step.path_len);
			break;
		}
		if (out->n == TRANSACTION_STEPS_MAX) {
			return -EINVAL;
		}
		out->steps[out->n] = step;
		if (check_step(out->steps, out->n, NULL) != 0) {
			return -EINVAL;
		}
	}
	return 0;
}

bool transaction_needs_space(const uint8_t *data, size_t len)
{
	struct bytes_reader r = bytes_reader_init(data, len);
	struct transaction_step step;

	while (r.left > 0 && !r.failed) {
		get_step(&r, &step);
		if (step.op < ARRAY_SIZE(ops) && ops[step.op].needs_space) {
			return true;
		}
	}
	return false;
}

bool transaction_has_edits(const struct transaction *transaction)
{
	for (size_t i = 0; i < transaction->n; i++) {
		if (transaction_is_edit(&transaction->steps[i])) {
			return true;
		}
	}
	return false;
}

unsigned transaction_step_version(const struct transaction_step *step)
{
	const struct transaction_step from = transaction_from(step);

	if (step->op == TRANSACTION_PUT && step->parent_umask != 0) {
		return CLUSTER_VERSION_PARENT_UMASK;
	}
	if (!transaction_is_edit(step)) {
		return CLUSTER_VERSION_TRANSACTIONS;
	}
	if (is_guarded(step) || is_deep(step) ||
	    (transaction_has(step, TRANSACTION_HAS_FROM) && is_deep(&from))) {
		return CLUSTER_VERSION_GUARDS;
	}
	return CLUSTER_VERSION_EDITS;
}

unsigned transaction_version(const struct transaction *transaction)
{
	unsigned version = transaction->claim[0] != '\0'
				   ? CLUSTER_VERSION_GUARDS
				   : CLUSTER_VERSION_TRANSACTIONS;

	for (size_t i = 0; i < transaction->n; i++) {
		const unsigned needed =
			transaction_step_version(&transaction->steps[i]);

		version = MAX(version, needed);
	}
	return version;
}
