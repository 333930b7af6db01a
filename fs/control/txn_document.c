/* Finds the end of a .txn document, and parses it. */
#include "fs/control/txn_document.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>

#include <jansson.h>

#include "store/base/check.h"
#include "store/format/transaction.h"
#include "store/format/value.h"

enum {
	DEPTH_MAX = 64, /* The bits in txn_scan.arrays. */
	/*
	 * Bounds the commas and opening brackets, and so Jansson's memory. A
	 * valid step has at most 12 of them.
	 */
	ITEMS_MAX = 32 * TRANSACTION_STEPS_MAX,
	DEFAULT_MODE = 0644,
};

#define MODE_RULE                                                              \
	"\"mode\" must be a string of 3 or 4 octal digits, such as \"0600\""

/* ---- Finding the end -------------------------------------------------- */

static bool is_space(char c)
{
	return c == ' ' || c == '\t' || c == '\n' || c == '\r';
}

bool txn_document_is_blank(const char *buf, size_t len)
{
	while (len > 0 && is_space(buf[len - 1])) {
		len--;
	}
	return len == 0;
}

static void scan_byte(struct txn_scan *s, char c)
{
	if (s->in_string) {
		s->in_string = s->escaped || c != '"';
		s->escaped = !s->escaped && c == '\\';
		s->ended = (unsigned char)c < ' ';
	} else if (s->depth == 0 && c != '{') {
		s->ended = !is_space(c);
	} else if (c == '{' || c == '[') {
		s->arrays = s->arrays << 1 | (c == '[' ? 1 : 0);
		s->items++;
		s->ended = ++s->depth > DEPTH_MAX;
	} else if (c == '}' || c == ']') {
		s->ended =
			--s->depth == 0 || (c == ']') != (s->arrays % 2 == 1);
		s->arrays >>= 1;
	} else {
		s->in_string = c == '"';
		s->items += c == ',' ? 1 : 0;
	}
}

int txn_document_append(struct txn_document *document, const char *buf,
			size_t len, struct err *err)
{
	struct txn_scan *s = &document->scan;

	if (len > TXN_DOCUMENT_MAX - s->len) {
		err_set(err, ERR_EXIT_USAGE,
			"the document is larger than 2 MiB");
		return -EFBIG;
	}
	for (size_t i = 0; i < len && !s->ended; i++) {
		const size_t at = s->len + i;

		if (at >= strlen(UTF8_BOM) || buf[i] != UTF8_BOM[at]) {
			scan_byte(s, buf[i]);
		}
	}
	if (s->items > ITEMS_MAX) {
		err_set(err, ERR_EXIT_USAGE,
			"a transaction may have %d comparisons, puts and "
			"deletes in total",
			TRANSACTION_STEPS_MAX);
		return -EFBIG;
	}
	if (s->len + len >= document->capacity) {
		document->capacity =
			MIN(2 * (s->len + len), (size_t)TXN_DOCUMENT_MAX) + 1;
		document->text =
			check_realloc(document->text, document->capacity);
	}
	memcpy(document->text + s->len, buf, len);
	s->len += len;
	return 0;
}

void txn_document_clear(struct txn_document *document)
{
	free(document->text);
	*document = (struct txn_document){0};
}

/* ---- Parsing ---------------------------------------------------------- */

/* The steps point into the JSON values, and into `binary`. */
struct parser {
	struct transaction_step *steps;
	size_t n;
	uint8_t *binary; /* Decoded base64, which is shorter than the text. */
	size_t binary_len;
	/* The element that is being parsed. */
	const char *list;
	size_t index;
	struct err *err;
};

static int invalid(const struct parser *p, const char *why)
{
	err_set(p->err, ERR_EXIT_USAGE, "%s[%zu]: %s", p->list, p->index, why);
	return -EINVAL;
}

/* Returns a key of the object that is not in the NULL-terminated list. */
static const char *find_unknown_key(json_t *object, const char *const *known)
{
	for (void *at = json_object_iter(object); at != NULL;
	     at = json_object_iter_next(object, at)) {
		const char *key = json_object_iter_key(at);
		size_t i = 0;

		while (known[i] != NULL && strcmp(known[i], key) != 0) {
			i++;
		}
		if (known[i] == NULL) {
			return key;
		}
	}
	return NULL;
}

/* Returns the value of a string without NUL bytes, or else "". */
static const char *text_of(const json_t *value)
{
	const char *text = json_string_value(value);

	return text != NULL && strlen(text) == json_string_length(value) ? text
									 : "";
}

/*
 * Decodes padded base64 (RFC 4648), and skips the newlines that base64(1) adds.
 * OpenSSL's decoder is not used, because it would cut a value short at a '-',
 * without an error.
 */
static bool decode_base64(struct parser *p, const char *text, size_t len)
{
	static const char digits[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
				     "abcdefghijklmnopqrstuvwxyz0123456789+/";
	uint8_t ranks[UINT8_MAX + 1] = {0}; /* A digit's value plus 1. */
	unsigned padding = 0;
	unsigned bits_n = 0;
	uint32_t bits = 0;

	for (size_t i = 0; digits[i] != '\0'; i++) {
		ranks[(uint8_t)digits[i]] = (uint8_t)(i + 1);
	}
	for (size_t i = 0; i < len; i++) {
		const unsigned rank = ranks[(uint8_t)text[i]];

		if (text[i] == '=') {
			padding++;
		} else if (rank != 0 && padding == 0) {
			bits = bits << 6 | (rank - 1);
			bits_n += 6;
		} else if (text[i] != '\n') {
			return false;
		}
		if (bits_n >= 8) {
			bits_n -= 8;
			p->binary[p->binary_len++] = (uint8_t)(bits >> bits_n);
		}
	}
	return padding <= 2 && bits_n == 2 * padding;
}

/* Parses the string under `key`, or its base64 under KEY_base64. */
static int parse_bytes(struct parser *p, const json_t *object, const char *key,
		       const uint8_t **bytes, size_t *len)
{
	const json_t *plain = json_object_get(object, key);
	const size_t start = p->binary_len;
	char why[ERR_TEXT_MAX];
	char base64_key[16];
	const json_t *base64;
	const json_t *value;

	(void)snprintf(base64_key, sizeof(base64_key), "%s_base64", key);
	base64 = json_object_get(object, base64_key);
	value = plain != NULL ? plain : base64;
	if ((plain == NULL) == (base64 == NULL) || !json_is_string(value)) {
		(void)snprintf(why, sizeof(why),
			       "either \"%s\" or \"%s\" must be a string", key,
			       base64_key);
		return invalid(p, why);
	}
	if (plain != NULL) {
		*bytes = (const uint8_t *)json_string_value(value);
		*len = json_string_length(value);
		return 0;
	}
	if (!decode_base64(p, json_string_value(value),
			   json_string_length(value))) {
		(void)snprintf(why, sizeof(why), "\"%s\" is not valid base64",
			       base64_key);
		return invalid(p, why);
	}
	*bytes = p->binary + start;
	*len = p->binary_len - start;
	return 0;
}

static int parse_value(struct parser *p, const json_t *object,
		       struct transaction_step *step)
{
	return parse_bytes(p, object, "value", &step->value, &step->value_len);
}

static int parse_step_path(struct parser *p, const json_t *object,
			   struct transaction_step *step)
{
	const uint8_t *bytes = NULL;
	const int rv = parse_bytes(p, object, "path", &bytes, &step->path_len);

	step->path = (const char *)bytes;
	return rv;
}

/* Checks the keys of a comparison or a put, and parses its path. */
static int parse_object(struct parser *p, json_t *object,
			const char *const *keys, struct transaction_step *step)
{
	char why[ERR_TEXT_MAX];
	const char *unknown;

	if (!json_is_object(object)) {
		return invalid(p, "the element must be an object");
	}
	unknown = find_unknown_key(object, keys);
	if (unknown != NULL) {
		(void)snprintf(why, sizeof(why), "unknown key \"%.64s\"",
			       unknown);
		return invalid(p, why);
	}
	return parse_step_path(p, object, step);
}

static int parse_compare(struct parser *p, json_t *object,
			 struct transaction_step *step)
{
	static const char *const keys[] = {
		"path",         "path_base64", "rev", "value",
		"value_base64", "exists",      NULL,
	};
	const json_t *rev = json_object_get(object, "rev");
	const json_t *exists = json_object_get(object, "exists");
	int rv = parse_object(p, object, keys, step);

	if (rv != 0) {
		return rv;
	}
	if (json_object_size(object) != 2) {
		return invalid(p, "a comparison needs exactly one of \"rev\", "
				  "\"value\", \"value_base64\" and \"exists\"");
	}
	if (rev != NULL) {
		step->op = TRANSACTION_IF_REVISION;
		step->revision = (uint64_t)json_integer_value(rev);
		return json_is_integer(rev) && json_integer_value(rev) >= 0
			       ? 0
			       : invalid(p, "\"rev\" must be an integer of at "
					    "least 0");
	}
	if (exists != NULL) {
		step->op = json_is_true(exists) ? TRANSACTION_IF_EXISTS
						: TRANSACTION_IF_ABSENT;
		return json_is_boolean(exists)
			       ? 0
			       : invalid(p, "\"exists\" must be true or false");
	}
	step->op = TRANSACTION_IF_VALUE;
	return parse_value(p, object, step);
}

static bool parse_mode(const char *text, uint32_t *out)
{
	const size_t len = strlen(text);

	*out = (uint32_t)strtoul(text, NULL, 8);
	return len >= 3 && len <= 4 && strspn(text, "01234567") == len;
}

static int parse_put(struct parser *p, json_t *object,
		     struct transaction_step *step)
{
	static const char *const keys[] = {
		"path", "path_base64", "value",        "value_base64", "mode",
		"ttl",  "ephemeral",   "parent_umask", NULL,
	};
	const json_t *mode = json_object_get(object, "mode");
	const json_t *mask = json_object_get(object, "parent_umask");
	const json_t *ttl = json_object_get(object, "ttl");
	const json_t *ephemeral = json_object_get(object, "ephemeral");
	int rv = parse_object(p, object, keys, step);

	if (rv != 0) {
		return rv;
	}
	step->op = TRANSACTION_PUT;
	step->mode = DEFAULT_MODE;
	step->ephemeral = json_is_true(ephemeral);
	if (mode != NULL && !parse_mode(text_of(mode), &step->mode)) {
		return invalid(p, MODE_RULE);
	}
	if (mask != NULL && !parse_mode(text_of(mask), &step->parent_umask)) {
		return invalid(p, "\"parent_umask\" must be a string of 3 or 4 "
				  "octal digits, such as \"077\"");
	}
	if (ttl != NULL && parse_ttl(text_of(ttl), &step->ttl_ms) != 0) {
		return invalid(p, "\"ttl\" must be a string with a duration "
				  "from \"1ms\" to \"3650d\"");
	}
	if (ephemeral != NULL && !json_is_boolean(ephemeral)) {
		return invalid(p, "\"ephemeral\" must be true or false");
	}
	return parse_value(p, object, step);
}

static int parse_delete(struct parser *p, json_t *path,
			struct transaction_step *step)
{
	step->op = TRANSACTION_DELETE;
	step->path = json_string_value(path);
	step->path_len = json_string_length(path);
	return step->path != NULL ? 0 : invalid(p, "the path must be a string");
}

static bool parse_id(const json_t *value, uint32_t *out)
{
	*out = (uint32_t)json_integer_value(value);
	return json_is_integer(value) && json_integer_value(value) == *out;
}

static int parse_attributes(struct parser *p, const json_t *object,
			    struct transaction_step *step)
{
	static const uint32_t types[] = {S_IFREG, S_IFDIR, S_IFLNK, S_IFIFO,
					 S_IFSOCK};
	const char *type = text_of(json_object_get(object, "type"));
	const json_t *mtime = json_object_get(object, "mtime_ns");

	if (!parse_mode(text_of(json_object_get(object, "mode")),
			&step->mode)) {
		return invalid(p, MODE_RULE);
	}
	if (!parse_id(json_object_get(object, "uid"), &step->uid) ||
	    !parse_id(json_object_get(object, "gid"), &step->gid) ||
	    !json_is_integer(mtime)) {
		return invalid(p,
			       "\"uid\" and \"gid\" must be numeric IDs, and "
			       "\"mtime_ns\" an integer");
	}
	step->mtime_ns = json_integer_value(mtime);
	for (size_t i = 0; i < ARRAY_SIZE(types); i++) {
		if (strcmp(type, transaction_type_name(types[i])) == 0) {
			step->mode |= types[i];
			return 0;
		}
	}
	return invalid(p, "\"type\" is missing or unknown");
}

/* Parses the inode number under `key`, if there is one. A 0 becomes `none`. */
static bool parse_inode(const json_t *object, const char *key, uint64_t none,
			uint64_t *out)
{
	const json_t *value = json_object_get(object, key);
	const json_int_t ino = json_integer_value(value);

	if (value == NULL) {
		return true;
	}
	*out = ino != 0 ? (uint64_t)ino : none;
	return json_is_integer(value) && ino >= 0 && *out != 0;
}

/* Parses an edit's preconditions ("if_..."). Adds their number to *keys_n. */
static int parse_guard(struct parser *p, const json_t *object,
		       struct transaction_step *step, size_t *keys_n)
{
	const json_t *unlocked = json_object_get(object, "if_unlocked");
	struct transaction_guard *g = &step->guard;

	if (!parse_inode(object, "if_parent", 0, &g->at.parent) ||
	    !parse_inode(object, "if_inode", TRANSACTION_NO_INODE,
			 &g->at.ino) ||
	    (transaction_has(step, TRANSACTION_HAS_FROM) &&
	     (!parse_inode(object, "if_from_parent", 0, &g->from.parent) ||
	      !parse_inode(object, "if_from_inode", 0, &g->from.ino)))) {
		return invalid(p, "a guard must be an inode number; only "
				  "\"if_inode\" may be 0");
	}
	if (unlocked != NULL && !json_is_boolean(unlocked)) {
		return invalid(p, "\"if_unlocked\" must be true or false");
	}
	g->is_unlocked = json_is_true(unlocked);
	*keys_n += (size_t)((unlocked != NULL) + (g->at.parent != 0) +
			    (g->at.ino != 0) + (g->from.parent != 0) +
			    (g->from.ino != 0));
	return 0;
}

/* Parses an edit. It detects unknown keys by counting those that it used. */
static int parse_edit(struct parser *p, json_t *object,
		      struct transaction_step *step)
{
	const char *op = text_of(json_object_get(object, "op"));
	const uint8_t *bytes = NULL;
	size_t keys_n = 2;
	int rv;

	for (step->op = TRANSACTION_MAKE;
	     strcmp(op, transaction_edit_name(step->op)) != 0; step->op++) {
		if (transaction_edit_name(step->op + 1) == NULL) {
			return invalid(p, "\"op\" is missing or unknown");
		}
	}
	rv = parse_step_path(p, object, step);
	if (rv == 0) {
		rv = parse_guard(p, object, step, &keys_n);
	}
	if (rv == 0 && transaction_has(step, TRANSACTION_HAS_ATTRIBUTES)) {
		rv = parse_attributes(p, object, step);
		keys_n += 5;
	}
	if (rv == 0 && transaction_has(step, TRANSACTION_HAS_NAME)) {
		rv = parse_bytes(p, object, "name", &bytes, &step->name_len);
		step->name = (const char *)bytes;
		keys_n++;
	}
	if (rv == 0 && transaction_has(step, TRANSACTION_HAS_VALUE)) {
		rv = parse_value(p, object, step);
		keys_n++;
	}
	return rv != 0 || json_object_size(object) == keys_n
		       ? rv
		       : invalid(p, "a key does not belong to this operation");
}

static int parse_root(struct parser *p, json_t *root)
{
	static const char *const lists[] = {"compare", "put", "delete", "edit",
					    NULL};
	static int (*const parsers[])(struct parser *, json_t *,
				      struct transaction_step *) = {
		parse_compare,
		parse_put,
		parse_delete,
		parse_edit,
	};
	const char *unknown = find_unknown_key(root, lists);
	int rv = 0;

	if (unknown != NULL) {
		err_set(p->err, ERR_EXIT_USAGE,
			"unknown key \"%.64s\"; the keys are \"compare\", "
			"\"put\", \"delete\", \"edit\" and \"claim\"",
			unknown);
		return -EINVAL;
	}
	for (size_t i = 0; rv == 0 && lists[i] != NULL; i++) {
		const json_t *list = json_object_get(root, lists[i]);

		p->list = lists[i];
		if (list != NULL && !json_is_array(list)) {
			err_set(p->err, ERR_EXIT_USAGE,
				"\"%s\" must be an array", p->list);
			return -EINVAL;
		}
		for (p->index = 0; rv == 0 && p->index < json_array_size(list);
		     p->index++) {
			rv = parsers[i](p, json_array_get(list, p->index),
					&p->steps[p->n++]);
		}
	}
	return rv;
}

/*
 * Encodes the document. Its "claim" (txn_document.h) is no list of steps, so it
 * is taken out first and appended at the end.
 */
static int encode_root(struct parser *p, json_t *root, uint8_t **data,
		       size_t *len)
{
	const json_t *value = json_object_get(root, "claim");
	const char *text = text_of(value);
	char claim[EVENT_CLAIM_MAX + 1];
	int rv;

	if (value != NULL && !transaction_is_claim(text, strlen(text))) {
		err_set(p->err, ERR_EXIT_USAGE,
			"\"claim\" must be a string of 1 to %d printable ASCII "
			"characters, without spaces",
			EVENT_CLAIM_MAX);
		return -EINVAL;
	}
	memcpy(claim, text, strlen(text) + 1);
	(void)json_object_del(root, "claim");
	rv = parse_root(p, root);
	if (rv == 0) {
		rv = transaction_encode(p->steps, p->n, data, len, p->err);
	}
	if (rv == 0 && claim[0] != '\0') {
		transaction_add_claim(claim, data, len);
	}
	return rv;
}

int txn_document_encode(const struct txn_document *document, uint8_t **data,
			size_t *len, struct err *err)
{
	const struct txn_scan *s = &document->scan;
	const size_t start = parse_bom(document->text, s->len);
	struct parser p = {.err = err};
	json_error_t error;
	json_t *root;
	int rv;

	if (parse_is_utf16(document->text, s->len)) {
		err_set(err, ERR_EXIT_USAGE,
			"the document is in UTF-16; save it as UTF-8");
		return -EINVAL;
	}
	if (s->items == 0) {
		err_set(err, ERR_EXIT_USAGE,
			"the document must be a JSON object");
		return -EINVAL;
	}
	if (s->depth > DEPTH_MAX) {
		/*
		 * Refuse before parsing: the scan stopped early, so s->items
		 * may be too low to size p.steps.
		 */
		err_set(err, ERR_EXIT_USAGE,
			"the document is nested too deeply");
		return -EINVAL;
	}
	root = json_loadb(document->text + start, s->len - start,
			  JSON_REJECT_DUPLICATES | JSON_ALLOW_NUL, &error);
	if (root == NULL) {
		err_set(err, ERR_EXIT_USAGE,
			"invalid JSON at line %d, column %d: %s", error.line,
			error.column, error.text);
		return -EINVAL;
	}
	/* s->items suffices: a bracket or a comma precedes each step. */
	p.steps = check_calloc(s->items, sizeof(*p.steps));
	p.binary = check_malloc(s->len);
	rv = encode_root(&p, root, data, len);
	free(p.binary);
	free(p.steps);
	json_decref(root);
	return rv;
}
