/*
 * A file that is too large for a transaction is written to the mount's root,
 * and then moved into place by one. Until then it has a TTL, so it goes away
 * even if huffctl or the daemon is killed.
 *
 * Each edit has a guard (plan.h, rule 3). The guards of later edits need the
 * numbers of new inodes, which .txn reports. An undo's edit compares the
 * file's revision if it could destroy a later write.
 */
#include "fs/huffctl/plan/apply.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fs/huffctl/client/control.h"
#include "fs/huffctl/output.h"
#include "fs/huffctl/plan/recheck.h"
#include "fs/huffctl/plan/values.h"
#include "fs/huffctl/progress.h"
#include "store/base/check.h"
#include "store/base/random.h"
#include "store/base/text.h"
#include "store/format/command.h"

#define UPLOAD_TTL "60s" /* Each write restarts this TTL. */

enum {
	/* One call uploads this much, within a transaction's time limit. */
	PIECE_BYTES = 8 * COMMAND_DATA_MAX,
	SHORT_DOCUMENT_MAX = 256,
};

struct applier {
	const char *mount;
	struct plan *plan;
	struct values values;
	struct err *err;
	uint64_t done;     /* The number of edits applied. */
	uint64_t *inodes;  /* By plan_edit.new_inode; 0 until it is known. */
	uint64_t inodes_n; /* The number of inodes created so far. */
	/* The next transaction. */
	struct plan_edit edits[TRANSACTION_STEPS_MAX];
	size_t n;
	/* The transaction's upload, or NULL, and the piece being written. */
	const struct plan_edit *large;
	uint64_t large_ino;
	struct spool_range piece;
	char temporary[40];
	uint8_t value[COMMAND_DATA_MAX];
};

static int commit(const struct applier *a, const char *text,
		  uint64_t *first_ino, struct err *err)
{
	const struct control_change change = {
		.action = CONTROL_WRITE,
		.file = ".txn",
		.argument = text,
		.subject = ".txn",
		.claims = true,
		.out = first_ino,
		.out_size = sizeof(*first_ino),
	};

	return control_apply(a->mount, &change, err);
}

/* `part` is how much of the next transaction is uploaded, from 0 to 1. */
static int report_progress(const struct applier *a, double part)
{
	const double done = (double)a->done + part * (double)a->n;

	return progress_report("applying", done / (double)a->plan->totals.edits,
			       a->err);
}

/* ---- Large files ------------------------------------------------------ */

/* Checks that no other writer to the root has replaced the temporary file. */
static int check_upload(const struct applier *a, int fd)
{
	struct stat st;

	if (fstat(fd, &st) != 0) {
		return -errno;
	}
	return st.st_ino == a->large_ino ? 0 : -ENOENT;
}

static int write_piece(const void *ctx, struct err *err)
{
	const struct applier *a = ctx;
	const struct plan_edit *edit = a->large;
	const int fd =
		control_open(a->mount, a->temporary, O_WRONLY | O_NONBLOCK);
	int rv = fd < 0 ? fd : check_upload(a, fd);

	if (rv == -ENOENT) {
		err_set(err, ERR_EXIT_FAILURE,
			"%s was removed, or expired after a pause of " UPLOAD_TTL,
			a->temporary);
	}
	/*
	 * Setting the size fails early if it exceeds a limit, and restarts the
	 * TTL even if this piece is only a hole.
	 */
	if (rv == 0 && ftruncate(fd, (off_t)edit->step.value_len) != 0) {
		rv = -errno;
	}
	if (rv == 0) {
		rv = values_copy(&a->values, edit, a->piece, fd, err);
	}
	if (rv == 0 && close(fd) != 0) {
		rv = -errno;
	}
	/*
	 * An upload leaves DIR unchanged, so report a timeout as -EROFS, which
	 * means "not applied".
	 */
	return rv == -ETIMEDOUT ? -EROFS : rv;
}

static int upload(struct applier *a)
{
	const struct control_change change = {
		.action = CONTROL_CALL,
		.file = a->temporary,
		.subject = a->temporary,
		.call = write_piece,
		.ctx = a,
	};
	const uint64_t len = a->large->step.value_len;
	char text[SHORT_DOCUMENT_MAX];
	int rv;

	(void)snprintf(text, sizeof(text),
		       "{\"compare\":[{\"path\":\"%s\",\"exists\":false}],"
		       "\"put\":[{\"path\":\"%s\",\"value\":\"\","
		       "\"mode\":\"0600\",\"ttl\":\"" UPLOAD_TTL "\"}]}",
		       a->temporary, a->temporary);
	rv = commit(a, text, &a->large_ino, a->err);
	for (uint64_t at = 0; rv == 0 && at < len; at += PIECE_BYTES) {
		a->piece = (struct spool_range){
			at, MIN(len - at, (uint64_t)PIECE_BYTES)};
		rv = report_progress(a, (double)at / (double)len);
		if (rv == 0) {
			rv = control_apply(a->mount, &change, a->err);
		}
	}
	return rv;
}

/* ---- Transactions ----------------------------------------------------- */

static size_t size_of(const struct applier *a, const struct plan_edit *edit)
{
	struct transaction_step step = edit->step;

	if (edit->is_upload) {
		step.value_len = strlen(a->temporary);
	}
	return transaction_step_size(&step);
}

/* Returns the size of the edit's comparison, or 0 if it needs none. */
static size_t comparison_size(const struct plan_edit *edit)
{
	const struct transaction_step step = {.op = TRANSACTION_IF_REVISION,
					      .path_len = edit->step.path_len};

	if (edit->step.revision == 0) {
		return 0;
	}
	return transaction_step_size(&step);
}

/*
 * Reads the edits of the next transaction. A group of joined edits
 * (plan_edit.is_joined) is split only if it fills a transaction on its own.
 *
 * A large file begins a new transaction, because its upload may need the space
 * that earlier edits free. No hard link follows it in that transaction: a file
 * cannot be linked while it has the upload's TTL.
 */
static int fill_transaction(struct applier *a)
{
	/* Where the last group of joined edits begins: its offset and index. */
	off_t group_at = 0;
	size_t group_n = 0;
	bool has_large = false;
	size_t bytes = 0;
	size_t steps = 0;

	for (a->n = 0; a->done + a->n < a->plan->totals.edits; a->n++) {
		off_t at = ftello(a->plan->edits);
		struct plan_edit edit;
		int rv = plan_read(a->plan, &edit, a->err);
		bool is_full;
		bool must_wait;

		if (rv != 0) {
			return rv;
		}
		if (!edit.is_joined) {
			group_at = at;
			group_n = a->n;
		}
		bytes += size_of(a, &edit);
		steps++;
		if (comparison_size(&edit) > 0) {
			bytes += comparison_size(&edit);
			steps++;
		}
		is_full = steps > TRANSACTION_STEPS_MAX ||
			  (bytes > COMMAND_DATA_MAX && a->n > 0);
		must_wait = (edit.is_upload && group_n > 0) ||
			    (has_large && edit.step.op == TRANSACTION_LINK);
		if (is_full || must_wait) {
			if (group_n > 0) { /* The whole group waits. */
				a->n = group_n;
				at = group_at;
			}
			rv = fseeko(a->plan->edits, at, SEEK_SET);
			return rv == 0 ? 0 : spool_explain(-errno, a->err);
		}
		has_large |= edit.is_upload;
		a->edits[a->n] = edit;
	}
	return 0;
}

static void put_base64(FILE *f, const char *key, const void *data, size_t len)
{
	char *text = output_base64_text(data, len);

	(void)fprintf(f, ",\"%s_base64\":\"%s\"", key, text);
	free(text);
}

/* Prints one inode of a guard, unless this very transaction creates it. */
static void put_inode(const struct applier *a, FILE *f, const char *key,
		      uint64_t ino)
{
	if (ino != TRANSACTION_NO_INODE && (ino & PLAN_NEW_INODE) != 0) {
		ino = a->inodes[ino - PLAN_NEW_INODE];
	}
	if (ino != 0) {
		(void)fprintf(f, ",\"if_%s\":%" PRIu64, key,
			      ino == TRANSACTION_NO_INODE ? 0 : ino);
	}
}

static void put_guard(const struct applier *a, FILE *f,
		      const struct transaction_guard *guard)
{
	put_inode(a, f, "parent", guard->at.parent);
	put_inode(a, f, "inode", guard->at.ino);
	put_inode(a, f, "from_parent", guard->from.parent);
	put_inode(a, f, "from_inode", guard->from.ino);
	(void)fputs(guard->is_unlocked ? ",\"if_unlocked\":true" : "", f);
}

/*
 * Prints as many comparisons as fit into the transaction. All of them are
 * evaluated before its first edit.
 */
static void put_comparisons(const struct applier *a, FILE *f)
{
	json_t *list = json_array();
	size_t bytes = 0;

	for (size_t i = 0; i < a->n; i++) {
		bytes += size_of(a, &a->edits[i]);
	}
	for (size_t i = 0; i < a->n; i++) {
		const struct plan_edit *edit = &a->edits[i];
		const size_t size = comparison_size(edit);
		/*
		 * A parent that this transaction creates has no entries yet, so
		 * there is nothing to compare.
		 */
		const bool has_new_parent = edit->step.guard.at.parent >
					    PLAN_NEW_INODE + a->inodes_n;
		json_t *item;

		if (size == 0 || has_new_parent) {
			continue;
		}
		bytes += size;
		if (bytes > COMMAND_DATA_MAX ||
		    a->n + json_array_size(list) == TRANSACTION_STEPS_MAX) {
			break;
		}
		item = json_pack("{s:I}", "rev",
				 (json_int_t)edit->step.revision);
		output_add_bytes(item, "path", edit->text, edit->step.path_len);
		CHECK(json_array_append_new(list, item) == 0);
	}
	(void)fputs(",\"compare\":", f);
	CHECK(json_dumpf(list, f, JSON_COMPACT) == 0);
	json_decref(list);
}

/*
 * Prints an edit as JSON, without jansson. No string needs escaping, and
 * jansson would spend a sixth of an import's time on checking that.
 */
static int put_edit(struct applier *a, const struct plan_edit *edit, FILE *f)
{
	const struct transaction_step *step = &edit->step;
	int rv = 0;

	(void)fprintf(f, "{\"op\":\"%s\"", transaction_edit_name(step->op));
	put_base64(f, "path", edit->text, step->path_len);
	if (transaction_has(step, TRANSACTION_HAS_ATTRIBUTES)) {
		(void)fprintf(f,
			      ",\"type\":\"%s\",\"mode\":\"%04o\",\"uid\":%u,"
			      "\"gid\":%u,\"mtime_ns\":%" PRId64,
			      transaction_type_name(step->mode),
			      step->mode & ALLPERMS, step->uid, step->gid,
			      step->mtime_ns);
	}
	if (transaction_has(step, TRANSACTION_HAS_NAME)) {
		put_base64(f, "name", edit->text + step->path_len,
			   step->name_len);
	}
	put_guard(a, f, &step->guard);
	if (edit->is_upload) {
		(void)fprintf(f, ",\"value\":\"%s\"", a->temporary);
	} else if (transaction_has(step, TRANSACTION_HAS_VALUE)) {
		rv = values_read(&a->values, edit, a->value);
		put_base64(f, "value", a->value, step->value_len);
	}
	(void)fputc('}', f);
	return rv == 0 ? 0 : spool_explain(rv, a->err);
}

/* Owns: the caller frees *text, also after an error. */
static int format_edits(struct applier *a, char **text)
{
	struct text_stream stream;
	FILE *f = text_open(&stream);
	int rv = 0;

	(void)fputs("{\"edit\":[", f);
	for (size_t i = 0; rv == 0 && i < a->n; i++) {
		(void)fputs(i == 0 ? "" : ",", f);
		rv = put_edit(a, &a->edits[i], f);
	}
	(void)fputc(']', f);
	put_comparisons(a, f);
	(void)fputc('}', f);
	*text = text_close(&stream);
	CHECK(*text != NULL);
	return rv;
}

static void remove_upload(const struct applier *a)
{
	char text[SHORT_DOCUMENT_MAX];

	(void)snprintf(text, sizeof(text), "{\"delete\":[\"%s\"]}",
		       a->temporary);
	(void)commit(a, text, NULL, &(struct err){0});
}

static int upload_large(struct applier *a)
{
	for (size_t i = 0; i < a->n; i++) {
		const struct plan_edit *edit = &a->edits[i];
		int rv;

		if (edit->is_upload) {
			a->large = edit;
			rv = upload(a);
			a->inodes[edit->new_inode] = a->large_ino;
			return rv;
		}
	}
	return 0;
}

static int commit_edits(struct applier *a)
{
	uint64_t ino = 0;
	char *text = NULL;
	int rv = format_edits(a, &text);

	if (rv == 0) {
		rv = commit(a, text, &ino, a->err);
	}
	free(text);
	for (size_t i = 0; rv == 0 && i < a->n; i++) {
		const struct plan_edit *edit = &a->edits[i];

		if (edit->new_inode != 0 && !edit->is_upload) {
			CHECK(ino != 0);
			a->inodes[edit->new_inode] = ino++;
		}
		a->inodes_n = MAX(a->inodes_n, edit->new_inode);
	}
	return rv;
}

static int apply_next(struct applier *a)
{
	int rv = report_progress(a, 0);

	a->large = NULL;
	(void)snprintf(a->temporary, sizeof(a->temporary), "%s%08x",
		       a->plan->upload_prefix, (uint32_t)random_id());
	if (rv == 0) {
		rv = fill_transaction(a);
	}
	if (rv == 0) {
		rv = values_fetch(&a->values, a->edits, a->n, a->err);
	}
	if (rv == 0) {
		rv = upload_large(a);
	}
	if (rv == 0) {
		rv = commit_edits(a);
	}
	/* Without an answering cluster, leave the upload to its TTL. */
	if (rv != 0 && rv != -EROFS && rv != -ETIMEDOUT && a->large != NULL) {
		remove_upload(a);
	}
	return rv;
}

static bool edits_user_path(const struct applier *a)
{
	for (size_t i = 0; i < a->n; i++) {
		if (!plan_is_temporary(a->edits[i].text)) {
			return true;
		}
	}
	return false;
}

void apply_explain_incomplete(struct err *err)
{
	const struct err cause = *err;

	err_set(err, cause.exit_status,
		"the command is incomplete and can be repeated; its last step: %s",
		cause.text);
}

int apply_plan(const char *mount, struct plan *plan, struct applied *applied,
	       struct err *err)
{
	struct applier *a;
	int rv;

	a = check_calloc(1, sizeof(*a));
	a->mount = mount;
	a->plan = plan;
	a->err = err;
	a->inodes =
		check_calloc(plan->totals.new_inodes + 1, sizeof(*a->inodes));
	rv = values_open(&a->values, mount, plan, err);
	if (rv == 0) {
		rv = recheck_files(mount, plan, err);
	}
	if (rv == 0) {
		rv = spool_rewind(plan->edits, err);
	}
	while (rv == 0 && a->done < plan->totals.edits) {
		rv = apply_next(a);
		if (rv == 0) {
			a->done += a->n;
			applied->transactions += edits_user_path(a);
		}
	}
	applied->has_changed |= a->done > 0 || rv == -ETIMEDOUT;
	if (rv != 0 && applied->has_changed) {
		apply_explain_incomplete(err);
	} else if (rv == -ECANCELED || rv == -ENOTEMPTY) {
		err_append(err,
			   "; it has changed meanwhile, so repeat the command");
	}
	values_close(&a->values);
	free(a->inodes);
	free(a);
	return rv;
}
