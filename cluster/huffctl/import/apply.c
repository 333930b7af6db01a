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

#include <openssl/evp.h>

#include "cluster/huffctl/online/control.h"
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
	SHORT_DOCUMENT_MAX = 128,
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

static int commit(const struct applier *a, const char *text, struct err *err)
{
	const struct control_change change = {
		.action = CONTROL_WRITE,
		.file = ".txn",
		.argument = text,
		.subject = ".txn",
		.timeout_ms = a->timeout_ms,
	};

	return control_apply(a->mount, &change, err);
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
	char text[SHORT_DOCUMENT_MAX];
	int rv;

	(void)snprintf(text, sizeof(text),
		       "{\"put\":[{\"path\":\"%s\",\"value\":\"\","
		       "\"mode\":\"0600\",\"ttl\":\"" UPLOAD_TTL "\"}]}",
		       a->temporary);
	rv = commit(a, text, a->err);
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

static void put_base64(FILE *f, const char *key, const void *data, size_t len)
{
	uint8_t *text = check_malloc((len + 2) / 3 * 4 + 1);

	(void)EVP_EncodeBlock(text, data, (int)len);
	(void)fprintf(f, ",\"%s_base64\":\"%s\"", key, text);
	free(text);
}

/*
 * Prints an edit as JSON, and notes a large file. No string needs escaping, and
 * jansson would take a sixth of an import's time to find that out.
 */
static int put_edit(struct applier *a, const struct plan_edit *edit, FILE *f)
{
	const struct transaction_step *step = &edit->step;
	const struct spool_range value = {edit->offset, step->value_len};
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
	if (step->op == TRANSACTION_MOVE) {
		(void)fprintf(f, ",\"value\":\"%s\"", a->temporary);
		a->large = value;
	} else if (transaction_has(step, TRANSACTION_HAS_VALUE)) {
		rv = spool_read(a->plan->values, a->value, value);
		put_base64(f, "value", a->value, value.len);
	}
	(void)fputc('}', f);
	return rv == 0 ? 0 : spool_explain(rv, a->err);
}

/* Owns: the caller frees *text, also after an error. */
static int format_edits(struct applier *a, char **text)
{
	size_t len;
	FILE *f = open_memstream(text, &len);
	int rv = 0;

	CHECK(f != NULL);
	(void)fputs("{\"edit\":[", f);
	for (size_t i = 0; rv == 0 && i < a->n; i++) {
		(void)fputs(i == 0 ? "" : ",", f);
		rv = put_edit(a, &a->edits[i], f);
	}
	(void)fputs("]}", f);
	CHECK(ferror(f) == 0 && fclose(f) == 0);
	return rv;
}

static void remove_upload(const struct applier *a)
{
	char text[SHORT_DOCUMENT_MAX];

	(void)snprintf(text, sizeof(text), "{\"delete\":[\"%s\"]}",
		       a->temporary);
	(void)commit(a, text, &(struct err){0});
}

static int apply_next(struct applier *a)
{
	char *text = NULL;
	int rv = report_progress(a, 0);

	a->large.len = 0;
	(void)snprintf(a->temporary, sizeof(a->temporary),
		       ".huffctl-import-%016" PRIx64, random_id());
	rv = rv != 0 ? rv : fill(a);
	rv = rv != 0 ? rv : format_edits(a, &text);
	if (rv == 0 && a->large.len > 0) {
		rv = upload(a);
	}
	if (rv == 0) {
		rv = commit(a, text, a->err);
	}
	free(text);
	/* While the cluster does not answer, that is left to the TTL. */
	if (rv != 0 && rv != -EROFS && rv != -ETIMEDOUT && a->large.len > 0) {
		remove_upload(a);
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
			"the command is incomplete and can be repeated; its "
			"last step: %s",
			cause.text);
	}
	free(a);
	return rv;
}
