/* The keys and records of the history; see history.h. */
#include "store/format/history.h"

#include <ctype.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "store/base/codec.h"

enum {
	TYPE_SHIFT = 12, /* The position of S_IFMT in a mode. */
	HOUR_LEN = 24,
	MARK_LEN = 16,
};

static int decoded(const struct codec *c)
{
	return c->in.failed || c->in.left > 0 ? -EBADMSG : 0;
}

/* ---- Keys ----------------------------------------------------------- */

void key_history(struct key *key, enum history_kind kind)
{
	key->bytes[0] = (uint8_t)kind;
	key->len = 1;
}

void key_history_of(struct key *key, enum history_kind kind, uint64_t number)
{
	key->bytes[0] = (uint8_t)kind;
	bytes_put_be64(key->bytes + 1, number);
	key->len = 9;
}

void key_history_pair(struct key *key, enum history_kind kind, uint64_t first,
		      uint64_t second)
{
	key_history_of(key, kind, first);
	bytes_put_be64(key->bytes + key->len, second);
	key->len += 8;
}

/*
 * No name contains a NUL, so the NUL before the tag keeps the undo records of
 * one key adjacent.
 */
void key_undo(struct key *key, enum family family, const struct key *of,
	      uint64_t tag)
{
	CHECK(of->len <= DENTRY_KEY_MAX);
	key->bytes[0] = (uint8_t)family;
	memcpy(key->bytes + 1, of->bytes, of->len);
	key->bytes[1 + of->len] = '\0';
	bytes_put_be64(key->bytes + 2 + of->len, tag);
	key->len = of->len + UNDO_KEY_EXTRA;
}

int key_undo_decode(const struct key *key, enum family *family, struct key *of,
		    uint64_t *tag)
{
	if (key->len < 8 + UNDO_KEY_EXTRA || key->bytes[0] > FAMILY_EXPIRY ||
	    key->bytes[key->len - 9] != '\0') {
		return -EBADMSG;
	}
	*family = (enum family)key->bytes[0];
	of->len = key->len - UNDO_KEY_EXTRA;
	memcpy(of->bytes, key->bytes + 1, of->len);
	*tag = bytes_get_be64(key->bytes + key->len - 8);
	return *family == FAMILY_DATA && of->len != 12 ? -EBADMSG : 0;
}

void key_undo_block(struct key *of, uint64_t ino, uint32_t block)
{
	key_block(of, ino, block == HISTORY_BLOCKS ? UINT32_MAX : block);
}

uint32_t key_undo_block_number(const struct key *of)
{
	const uint32_t number = bytes_get_be32(of->bytes + 8);

	return number == UINT32_MAX ? HISTORY_BLOCKS : number;
}

void key_saved_block(struct key *key, const struct key *of, uint64_t tag)
{
	key_history_of(key, HISTORY_BLOCK, tag);
	memcpy(key->bytes + key->len, of->bytes, of->len);
	key->len += of->len;
}

/* ---- Contents ------------------------------------------------------- */

void undo_header_encode(uint8_t out[UNDO_HEADER_LEN], enum undo_form form,
			size_t len)
{
	struct bytes_writer w = bytes_writer_init(out, UNDO_HEADER_LEN);

	bytes_put_u8(&w, (uint8_t)form);
	bytes_put_u16(&w, (uint16_t)len);
}

int undo_header_decode(enum undo_form form, const uint8_t *buf, size_t len)
{
	struct bytes_reader r = bytes_reader_init(buf, len);
	const bool has_form = bytes_get_u8(&r) == form;
	const int size = bytes_get_u16(&r);

	return has_form && !r.failed &&
			       size <= (form == UNDO_BLOCK ? BLOCK_SIZE
							   : INLINE_MAX)
		       ? size
		       : -EBADMSG;
}

static void code_contents(struct codec *c, struct history_contents *contents)
{
	codec_u64(c, &contents->path);
	codec_u64(c, &contents->bytes);
	if (c->decodes ? c->in.left > 0 : contents->holes > 0) {
		codec_u64(c, &contents->holes);
	}
}

size_t history_contents_encode(const struct history_contents *contents,
			       uint8_t out[HISTORY_CONTENTS_MAX])
{
	struct codec c = codec_encoder(out, HISTORY_CONTENTS_MAX);

	code_contents(&c, (struct history_contents *)contents);
	return codec_encoded(&c, HISTORY_CONTENTS_MAX);
}

int history_contents_decode(struct history_contents *out, const void *buf,
			    size_t len)
{
	struct codec c = codec_decoder(buf, len);

	out->holes = 0;
	code_contents(&c, out);
	return decoded(&c);
}

/* ---- Events --------------------------------------------------------- */

enum { OP_LOCK_RECORD = EVENT_MOVED_TO + 1 };

/*
 * From CLUSTER_VERSION_REMOVED_FILES on, an event ends with seen_ns and the
 * claim, if either is set.
 */
static void code_event_extras(struct codec *c, struct history_event *e)
{
	const char *claim = e->claim;
	uint8_t len = (uint8_t)strlen(claim);

	if (c->decodes ? c->in.left == 0 : e->seen_ns == 0 && len == 0) {
		return;
	}
	codec_i64(c, &e->seen_ns);
	codec_u8(c, &len);
	codec_span(c, (const uint8_t **)&claim, len);
	if (c->decodes && claim != NULL &&
	    codec_require(c, len <= EVENT_CLAIM_MAX &&
				     strnlen(claim, len) == len &&
				     (len > 0 || e->seen_ns != 0))) {
		memcpy(e->claim, claim, len);
	}
}

static void code_event(struct codec *c, struct history_event *e)
{
	struct event *event = &e->event;
	uint32_t before = (uint32_t)(event->revision - e->first);
	uint32_t after = (uint32_t)(e->last - event->revision);
	uint16_t path_len = (uint16_t)event->path_len;
	uint8_t type = (uint8_t)(event->type >> TYPE_SHIFT);
	uint8_t op =
		event->is_lock_record ? OP_LOCK_RECORD : (uint8_t)event->op;

	codec_u32(c, &before);
	codec_u32(c, &after);
	codec_i64(c, &e->time_ns);
	codec_u64(c, &e->node_id);
	codec_u32(c, &e->uid);
	codec_u8(c, &op);
	codec_u8(c, &type);
	codec_u64(c, &event->ino);
	codec_u64(c, &event->parent);
	codec_u64(c, &event->replaced);
	codec_u64(c, &event->origin);
	codec_u16(c, &path_len);
	codec_span(c, (const uint8_t **)&event->path, path_len);
	code_event_extras(c, e);
	if (c->decodes) {
		e->first = event->revision - before;
		e->last = event->revision + after;
		event->is_lock_record = op == OP_LOCK_RECORD;
		event->op = event->is_lock_record ? EVENT_ATTRIB
						  : (enum event_op)op;
		event->type = (uint32_t)type << TYPE_SHIFT;
		event->path_len = path_len;
	}
	codec_require(c, before < event->revision && op >= EVENT_CREATE &&
				 op <= OP_LOCK_RECORD && path_len > 0 &&
				 path_len <= EVENT_PATH_MAX);
}

size_t history_event_encode(const struct history_event *event,
			    uint8_t out[HISTORY_EVENT_MAX])
{
	struct codec c = codec_encoder(out, HISTORY_EVENT_MAX);

	code_event(&c, (struct history_event *)event);
	return codec_encoded(&c, HISTORY_EVENT_MAX);
}

int history_event_decode(struct history_event *out, uint64_t revision,
			 const void *buf, size_t len)
{
	struct codec c = codec_decoder(buf, len);

	*out = (struct history_event){.event.revision = revision};
	code_event(&c, out);
	return decoded(&c);
}

/* ---- What this node keeps ------------------------------------------- */

static void code_recording(struct codec *c, struct history_recording *recording)
{
	codec_u64(c, &recording->since);
	codec_i64(c, &recording->since_ns);
	codec_u64(c, &recording->saved_bytes);
}

void history_recording_encode(const struct history_recording *recording,
			      uint8_t out[HISTORY_RECORDING_LEN])
{
	struct codec c = codec_encoder(out, HISTORY_RECORDING_LEN);

	code_recording(&c, (struct history_recording *)recording);
}

int history_recording_decode(struct history_recording *out, const void *buf,
			     size_t len)
{
	struct codec c = codec_decoder(buf, len);

	code_recording(&c, out);
	return decoded(&c);
}

static void code_cuts(struct codec *c, struct history_cuts *cuts)
{
	static const struct history_cuts none;

	if (c->decodes ? c->in.left == 0
		       : memcmp(cuts, &none, sizeof(none)) == 0) {
		return;
	}
	codec_u64(c, &cuts->quiet_bytes);
	codec_u64(c, &cuts->removed_bytes);
	codec_u64(c, &cuts->complete_from);
	codec_u64(c, &cuts->loss);
	codec_i64(c, &cuts->loss_ns);
	codec_require(c, cuts->loss <= HISTORY_LOSS_TRUNCATION &&
				 memcmp(cuts, &none, sizeof(none)) != 0);
}

static void code_kept(struct codec *c, struct history_kept *kept)
{
	codec_u64(c, &kept->horizon);
	codec_u64(c, &kept->scan_stamp);
	codec_u64(c, &kept->pruned_bytes);
	codec_u64(c, &kept->named_bytes);
	codec_u64(c, &kept->hourly_bytes);
	codec_u32(c, &kept->n_hours);
	if (!codec_require(c, kept->n_hours <= c->in.left / HOUR_LEN)) {
		return;
	}
	if (c->decodes) {
		kept->hours =
			check_calloc(kept->n_hours + 1, sizeof(kept->hours[0]));
	}
	for (uint32_t i = 0; i < kept->n_hours; i++) {
		codec_u64(c, &kept->hours[i].revision);
		codec_i64(c, &kept->hours[i].from_ns);
		codec_i64(c, &kept->hours[i].until_ns);
	}
	code_cuts(c, &kept->cuts);
}

uint8_t *history_kept_encode(const struct history_kept *kept, size_t *len)
{
	const size_t size = sizeof(*kept) + (size_t)kept->n_hours * HOUR_LEN;
	uint8_t *record = check_malloc(size);
	struct codec c = codec_encoder(record, size);

	code_kept(&c, (struct history_kept *)kept);
	*len = codec_encoded(&c, size);
	return record;
}

int history_kept_decode(struct history_kept *out, const void *buf, size_t len)
{
	struct codec c = codec_decoder(buf, len);

	*out = (struct history_kept){0};
	code_kept(&c, out);
	return decoded(&c);
}

static void code_ages(struct codec *c, struct history_ages *ages)
{
	codec_i64(c, &ages->run_ms);
	codec_i64(c, &ages->hour_run_ms);
	codec_i64(c, &ages->low_ms);
	codec_i64(c, &ages->high_ms);
	codec_i64(c, &ages->trusted_ms);
	codec_i64(c, &ages->seen_ns);
	codec_u32(c, &ages->n_marks);
	if (!codec_require(c, ages->n_marks <= c->in.left / MARK_LEN)) {
		return;
	}
	if (c->decodes) {
		ages->marks =
			check_calloc(ages->n_marks + 1, sizeof(ages->marks[0]));
	}
	for (uint32_t i = 0; i < ages->n_marks; i++) {
		codec_u64(c, &ages->marks[i].revision);
		codec_i64(c, &ages->marks[i].run_ms);
	}
}

uint8_t *history_ages_encode(const struct history_ages *ages, size_t *len)
{
	const size_t size = sizeof(*ages) + (size_t)ages->n_marks * MARK_LEN;
	uint8_t *record = check_malloc(size);
	struct codec c = codec_encoder(record, size);

	code_ages(&c, (struct history_ages *)ages);
	*len = codec_encoded(&c, size);
	return record;
}

int history_ages_decode(struct history_ages *out, const void *buf, size_t len)
{
	struct codec c = codec_decoder(buf, len);

	out->marks = NULL;
	code_ages(&c, out);
	return decoded(&c);
}

static void code_holds(struct codec *c, struct history_holds *holds)
{
	codec_u32(c, &holds->n);
	for (uint32_t i = 0;
	     i < holds->n && codec_require(c, i < HISTORY_HOLDS_MAX); i++) {
		codec_u64(c, &holds->at[i].revision);
		codec_u64(c, &holds->at[i].owner);
		codec_i64(c, &holds->at[i].time_ns);
	}
}

size_t history_holds_encode(const struct history_holds *holds,
			    uint8_t out[sizeof(*holds)])
{
	struct codec c = codec_encoder(out, sizeof(*holds));

	code_holds(&c, (struct history_holds *)holds);
	return codec_encoded(&c, sizeof(*holds));
}

int history_holds_decode(struct history_holds *out, const void *buf, size_t len)
{
	struct codec c = codec_decoder(buf, len);

	code_holds(&c, out);
	return decoded(&c);
}

/* ---- Named points --------------------------------------------------- */

bool history_is_point_name(const char *name, size_t len)
{
	return len <= HISTORY_NAME_MAX && command_is_name(name, len) &&
	       !isdigit((unsigned char)name[0]) &&
	       !(len == 3 && memcmp(name, "now", len) == 0);
}

const struct history_point *
history_points_find(const struct history_points *points, const char *name,
		    size_t len)
{
	for (uint32_t i = 0; i < points->n; i++) {
		if (strlen(points->at[i].name) == len &&
		    memcmp(points->at[i].name, name, len) == 0) {
			return &points->at[i];
		}
	}
	return NULL;
}

static void code_point(struct codec *c, struct history_point *point)
{
	const char *name = point->name;
	uint8_t len = c->decodes ? 0 : (uint8_t)strlen(name);

	codec_u64(c, &point->revision);
	codec_i64(c, &point->time_ns);
	codec_u8(c, &len);
	codec_span(c, (const uint8_t **)&name, len);
	if (c->decodes && name != NULL &&
	    codec_require(c, history_is_point_name(name, len))) {
		memcpy(point->name, name, len);
		point->name[len] = '\0';
	}
}

static void code_points(struct codec *c, struct history_points *points)
{
	codec_u64(c, &points->index);
	codec_u64(c, &points->forgotten);
	codec_u32(c, &points->n);
	for (uint32_t i = 0;
	     i < points->n && codec_require(c, i < HISTORY_POINTS_MAX); i++) {
		code_point(c, &points->at[i]);
	}
}

uint8_t *history_points_encode(const struct history_points *points, size_t *len)
{
	uint8_t *record = check_malloc(sizeof(*points));
	struct codec c = codec_encoder(record, sizeof(*points));

	code_points(&c, (struct history_points *)points);
	*len = codec_encoded(&c, sizeof(*points));
	return record;
}

int history_points_decode(struct history_points *out, const void *buf,
			  size_t len)
{
	struct codec c = codec_decoder(buf, len);

	code_points(&c, out);
	return decoded(&c);
}
