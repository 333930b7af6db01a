/*
 * A file that is too large for a transaction is written to the mount's root,
 * and then moved into place by one. Until then it has a TTL, so it goes away
 * even if huffctl or the daemon is killed.
 */
#include "cluster/huffctl/import/apply.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cluster/huffctl/online/control.h"
#include "cluster/huffctl/output.h"
#include "cluster/huffctl/progress.h"
#include "store/base/check.h"
#include "store/base/random.h"
#include "store/format/command.h"
#include "store/format/version.h"

#define UPLOAD_TTL "60s" /* Each write restarts it. */

enum {
	/* What one call uploads, within the time limit of a transaction. */
	PIECE_BYTES = 8 * COMMAND_DATA_MAX,
	/* Beyond --request-timeout, for a daemon with a blocked event loop. */
	TIMEOUT_MS = 60 * 1000,
};

struct applier {
	const char *mount;
	struct plan *plan;
	struct err *err;
	int64_t timeout_ms;
	uint64_t done; /* Edits. */
	/* The next transaction. */
	struct plan_edit edits[TRANSACTION_STEPS_MAX];
	size_t n;
	/* Its large file, if the length is not 0, and the current piece. */
	struct spool_range large;
	struct spool_range piece;
	char temporary[40];
	uint8_t value[COMMAND_DATA_MAX];
};

bool apply_is_atomic(const struct plan *plan)
{
	return plan->edits_n <= TRANSACTION_STEPS_MAX &&
	       plan->bytes <= COMMAND_DATA_MAX;
}

/* Releases `document`. */
static int commit(const struct applier *a, json_t *document, struct err *err)
{
	char *text = json_dumps(document, JSON_COMPACT);
	const struct control_change change = {
		.action = CONTROL_WRITE,
		.file = ".txn",
		.argument = text,
		.subject = ".txn",
		.timeout_ms = a->timeout_ms,
	};
	int rv;

	CHECK(text != NULL);
	json_decref(document);
	rv = control_apply(a->mount, &change, err);
	free(text);
	return rv;
}

/* `part` is how much of the next transaction is uploaded, from 0 to 1. */
static int report_progress(const struct applier *a, double part)
{
	const double done = (double)a->done + part * (double)a->n;

	return progress_report("importing", done / (double)a->plan->edits_n,
			       a->err);
}

/* ---- Large files ------------------------------------------------------ */

static int write_piece(const void *ctx, struct err *err)
{
	const struct applier *a = ctx;
	const uint64_t offset = a->piece.offset - a->large.offset;
	const int fd = control_open(a->mount, a->temporary, O_WRONLY);
	int failed = fd;
	int rv = MIN(fd, 0);

	if (fd == -ENOENT) {
		err_set(err, ERR_EXIT_FAILURE,
			"%s was removed, or expired after a pause of " UPLOAD_TTL,
			a->temporary);
	}
	/* A limit refuses the size at once, and a hole restarts the TTL too. */
	if (rv == 0 && ftruncate(fd, (off_t)a->large.len) != 0) {
		rv = -errno;
	}
	if (rv == 0) {
		rv = spool_copy(a->plan->values, a->piece, fd, offset, &failed);
	}
	if (rv == 0 && close(fd) != 0) {
		rv = -errno;
	}
	if (rv != 0 && failed != fd) {
		return spool_explain(rv, err);
	}
	return rv == -ETIMEDOUT ? -EROFS : rv; /* DIR has not changed. */
}

static int upload(struct applier *a)
{
	const struct control_change change = {
		.action = CONTROL_CALL,
		.file = a->temporary,
		.subject = a->temporary,
		.timeout_ms = a->timeout_ms,
		.call = write_piece,
		.ctx = a,
	};
	int rv = commit(a,
			json_pack("{s:[{s:s, s:s, s:s, s:s}]}", "put", "path",
				  a->temporary, "value", "", "mode", "0600",
				  "ttl", UPLOAD_TTL),
			a->err);

	for (uint64_t at = 0; rv == 0 && at < a->large.len; at += PIECE_BYTES) {
		a->piece = (struct spool_range){
			a->large.offset + at,
			MIN(a->large.len - at, (uint64_t)PIECE_BYTES)};
		rv = report_progress(a, (double)at / (double)a->large.len);
		rv = rv != 0 ? rv : control_apply(a->mount, &change, a->err);
	}
	return rv;
}

/* ---- Transactions ----------------------------------------------------- */

/*
 * Reads the edits of the next transaction. It separates joined edits only if
 * they fill it on their own. It has at most one large file, and no hard link
 * after that, since the file's TTL rules one out until the transaction ends.
 */
static int fill(struct applier *a)
{
	FILE *file = a->plan->edits;
	off_t boundary = 0; /* Where the last group of joined edits begins. */
	size_t boundary_n = 0;
	bool has_large = false;
	size_t bytes = 0;

	for (a->n = 0; a->done + a->n < a->plan->edits_n; a->n++) {
		const off_t at = ftello(file);
		struct plan_edit edit;
		struct transaction_step step;
		int rv = plan_read(a->plan, &edit, a->err);

		if (rv != 0) {
			return rv;
		}
		if (!edit.is_joined || boundary_n == 0) {
			boundary = at;
			boundary_n = edit.is_joined ? 0 : a->n;
		}
		step = edit.step;
		if (step.op == TRANSACTION_MOVE) {
			step.value_len = strlen(a->temporary);
		}
		bytes += transaction_step_size(&step);
		if (a->n == TRANSACTION_STEPS_MAX || bytes > COMMAND_DATA_MAX ||
		    (has_large && (step.op == TRANSACTION_MOVE ||
				   step.op == TRANSACTION_LINK))) {
			a->n = boundary_n > 0 ? boundary_n : a->n;
			return fseeko(file, boundary, SEEK_SET) == 0
				       ? 0
				       : spool_explain(-errno, a->err);
		}
		has_large |= step.op == TRANSACTION_MOVE;
		a->edits[a->n] = edit;
	}
	return 0;
}

static void set(json_t *object, const char *key, json_t *value)
{
	int rv = json_object_set_new(object, key, value);

	CHECK(rv == 0);
}

/* Appends an edit to the list, and notes a large file. */
static int add_edit(struct applier *a, const struct plan_edit *edit,
		    json_t *list)
{
	const struct transaction_step *step = &edit->step;
	const struct spool_range value = {edit->offset, step->value_len};
	json_t *json = json_object();
	int rv = json_array_append_new(list, json);

	CHECK(rv == 0);
	set(json, "op", json_string(transaction_edit_name(step->op)));
	set(json, "path_base64", output_base64(edit->text, step->path_len));
	if (transaction_has(step, TRANSACTION_HAS_ATTRIBUTES)) {
		set(json, "type",
		    json_string(transaction_type_name(step->mode)));
		set(json, "mode", json_sprintf("%04o", step->mode & ALLPERMS));
		set(json, "uid", json_integer(step->uid));
		set(json, "gid", json_integer(step->gid));
		set(json, "mtime_ns", json_integer(step->mtime_ns));
	}
	if (transaction_has(step, TRANSACTION_HAS_NAME)) {
		set(json, "name_base64",
		    output_base64(edit->text + step->path_len, step->name_len));
	}
	if (step->op == TRANSACTION_MOVE) {
		set(json, "value", json_string(a->temporary));
		a->large = value;
	} else if (transaction_has(step, TRANSACTION_HAS_VALUE)) {
		rv = spool_read(a->plan->values, a->value, value);
		set(json, "value_base64", output_base64(a->value, value.len));
	}
	return rv == 0 ? 0 : spool_explain(rv, a->err);
}

static int apply_next(struct applier *a)
{
	json_t *list = json_array();
	int rv = report_progress(a, 0);

	a->large.len = 0;
	(void)snprintf(a->temporary, sizeof(a->temporary),
		       ".huffctl-import-%016" PRIx64, random_id());
	rv = rv != 0 ? rv : fill(a);
	for (size_t i = 0; rv == 0 && i < a->n; i++) {
		rv = add_edit(a, &a->edits[i], list);
	}
	if (rv == 0 && a->large.len > 0) {
		rv = upload(a);
	}
	if (rv == 0) {
		rv = commit(a, json_pack("{s:O}", "edit", list), a->err);
	}
	json_decref(list);
	/* While the cluster does not answer, that is left to the TTL. */
	if (rv != 0 && rv != -EROFS && rv != -ETIMEDOUT && a->large.len > 0) {
		(void)commit(a, json_pack("{s:[s]}", "delete", a->temporary),
			     &(struct err){0});
	}
	a->done += rv == 0 ? a->n : 0;
	return rv;
}

int apply_plan(const char *mount, struct plan *plan, struct err *err)
{
	struct applier *a;
	struct report report;
	int rv = control_report(mount, &report, NULL, err);

	if (rv != 0) {
		return rv;
	}
	/* The daemon of an older release would only report an unknown key. */
	if (report.cluster_version < CLUSTER_VERSION_EDITS) {
		err_set(err, ERR_EXIT_MISMATCH,
			"import needs cluster version 5; upgrade all members "
			"and run huffctl upgrade finish");
		return -EOPNOTSUPP;
	}
	a = check_calloc(1, sizeof(*a));
	a->mount = mount;
	a->plan = plan;
	a->err = err;
	a->timeout_ms = MAX(report.request_timeout_ms, 0) + TIMEOUT_MS;
	rewind(plan->edits);
	while (rv == 0 && a->done < plan->edits_n) {
		rv = apply_next(a);
	}
	if (rv != 0 && a->done > 0) {
		const struct err cause = *err;

		err_set(err, cause.exit_status,
			"the import is incomplete and can be repeated; its "
			"last step: %s",
			cause.text);
	}
	free(a);
	return rv;
}
