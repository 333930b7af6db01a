/*
 * The commands txn and put. Each writes one document to .txn, and leaves its
 * validation to the daemon. For a user who may not do that, put renames a file.
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "fs/huffctl/client/control.h"
#include "fs/huffctl/commands.h"
#include "fs/huffctl/online/replacement.h"
#include "fs/huffctl/output.h"
#include "store/base/check.h"
#include "store/format/command.h"
#include "store/format/reserved.h"
#include "store/format/value.h"
#include "store/format/version.h"

enum {
	INPUT_MAX = 2 * COMMAND_DATA_MAX, /* The daemon accepts no more. */
	CLAIM_BYTES = 256,                /* At most, in a document. */
};

/* Returns standard input, with a NUL appended. */
static const char *read_input(size_t *len)
{
	static char data[INPUT_MAX + 1];

	*len = fread(data, 1, sizeof(data), stdin);
	if (ferror(stdin)) {
		output_die(ERR_EXIT_FAILURE, "standard input: %s",
			   strerror(errno));
	}
	if (*len > INPUT_MAX) {
		output_die(ERR_EXIT_FAILURE,
			   "standard input is too large for a transaction");
	}
	return data;
}

/* Any other document reaches the daemon as it is, and gets its own errors. */
static bool may_claim(const char *document)
{
	json_t *json =
		json_loads(document + parse_bom(document, strlen(document)),
			   JSON_ALLOW_NUL, NULL);
	const bool may = json_object_size(json) > 0 &&
			 json_object_get(json, "claim") == NULL &&
			 strlen(document) < INPUT_MAX - CLAIM_BYTES;

	json_decref(json);
	return may;
}

static void commit(const char *mount, const char *document)
{
	const int64_t version = control_load(mount)->cluster_version;
	const struct control_change change = {
		.action = CONTROL_WRITE,
		.file = ".txn",
		.argument = document,
		.subject = ".txn",
		.claims = version >= CLUSTER_VERSION_GUARDS &&
			  may_claim(document),
	};

	control_do(mount, &change);
}

int transaction_run(const struct arguments *args)
{
	size_t len;
	const char *document = read_input(&len);

	if (parse_is_utf16(document, len)) {
		output_die(ERR_EXIT_FAILURE,
			   "standard input is in UTF-16; save it as UTF-8");
	}
	/* The daemon ignores white space, and would not see beyond a NUL. */
	if (strspn(document, " \t\r\n") == len || strlen(document) != len) {
		output_die(ERR_EXIT_FAILURE,
			   "standard input is not a JSON document");
	}
	commit(args->mount, document);
	return 0;
}

static json_t *put_document(const struct arguments *args, const char *value,
			    size_t len)
{
	const mode_t mask = umask(0);
	json_t *put;

	(void)umask(mask);
	put = json_pack("{s:s, s:o, s:o, s:s*, s:o*}", "path", args->path,
			"value_base64", output_base64(value, len), "mode",
			json_sprintf("%04o", 0666 & ~mask), "ttl", args->ttl,
			"ephemeral", args->ephemeral ? json_true() : NULL);
	if (put == NULL) {
		output_die(ERR_EXIT_USAGE, "PATH must be valid UTF-8");
	}
	if (args->if_rev < 0) {
		return json_pack("{s:[o]}", "put", put);
	}
	return json_pack("{s:[{s:s, s:I}], s:[o]}", "compare", "path",
			 args->path, "rev", (json_int_t)args->if_rev, "put",
			 put);
}

static void put_value(const struct arguments *args, const char *value,
		      size_t len)
{
	json_t *json = put_document(args, value, len);
	char *document = json_dumps(json, JSON_COMPACT);

	CHECK(document != NULL);
	json_decref(json);
	commit(args->mount, document);
	free(document);
}

static void put_by_rename(const struct arguments *args, const char *value,
			  size_t len)
{
	struct replacement replacement;

	if (reserved_in_root(args->path, strcspn(args->path, "/"))) {
		output_die(ERR_EXIT_FAILURE,
			   "not applied: \"%s\": this name is reserved "
			   "for control files",
			   args->path);
	}
	replacement_init(&replacement, args, value, len);
	control_do(args->mount, &(struct control_change){
					.action = CONTROL_CALL,
					.file = args->path,
					.subject = replacement.temporary,
					.call = replacement_run,
					.ctx = &replacement,
				});
}

int transaction_put(const struct arguments *args)
{
	const char *value;
	size_t len;

	if (args->operand[strlen(args->operand) - 1] == '/' ||
	    strcmp(args->path, ".") == 0) {
		output_die(ERR_EXIT_USAGE, "%s names a directory",
			   args->operand);
	}
	value = read_input(&len);
	if (args->if_rev < 0 && control_is_denied(args->mount, ".txn")) {
		put_by_rename(args, value, len);
	} else {
		put_value(args, value, len);
	}
	return 0;
}
