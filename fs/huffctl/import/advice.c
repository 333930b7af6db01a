/* Prints warnings, and the command that undoes a plan; see advice.h. */
#include "fs/huffctl/import/advice.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <string.h>

#include "fs/huffctl/online/control.h"
#include "fs/huffctl/output.h"
#include "store/base/text.h"

#define WARNING "huffctl: warning: "

static void warn_of_import(const struct plan_request *request,
			   const struct plan *plan)
{
	if (plan->left_out.n > 0) {
		output_note(
			"huffctl: devices cannot be stored; left out %" PRIu64
			", such as \"%s\"",
			plan->left_out.n, plan->left_out.example);
	}
	if (plan->with_acl.n > 0) {
		output_note(
			WARNING
			"ACLs cannot be stored, so the mode of \"%s\"%s allows only what the ACL denies to nobody",
			plan->with_acl.example,
			plan->with_acl.n > 1 ? " and others" : "");
	}
	if (plan->retimed.n > 0) {
		output_note(
			"huffctl: the same contents get another time in \"%s\"%s, which wakes watchers; "
			"use --touch to avoid that",
			plan->retimed.example,
			plan->retimed.n > 1 ? " and others" : "");
	}
	if (plan->changes_access) {
		output_note(
			WARNING
			"%s gets the source's mode %04o, owner %u and group %u",
			request->args->second_operand,
			plan->dir_attr.mode & ALLPERMS, plan->dir_attr.uid,
			plan->dir_attr.gid);
	}
}

static void warn_of_revert(const struct plan *plan)
{
	if (plan->left_out.n > 0) {
		output_note(
			"huffctl: files that expire are left alone, such as \"%s\"",
			plan->left_out.example);
	}
	if (plan->backdated.n > 0) {
		output_note(
			"huffctl: the modification time of \"%s\"%s goes back, so a program such as BIND may "
			"miss the change; use --touch, or touch(1) afterwards",
			plan->backdated.example,
			plan->backdated.n > 1 ? " and others" : "");
	}
}

void advice_warn(const struct plan_request *request, const struct plan *plan)
{
	if (request->is_revert) {
		warn_of_revert(plan);
	} else {
		warn_of_import(request, plan);
	}
	if (plan->may_fill_disk) {
		output_note(
			WARNING
			"the new contents exceed the free space on this node's disk");
	}
	if (plan->no_undo[0] != '\0' &&
	    (request->is_revert ? plan->totals.edits > 0
				: plan->totals.destroys)) {
		output_note(WARNING "this cannot be undone: %s", plan->no_undo);
	} else if (plan->expiring.n > 0) {
		output_note(
			WARNING
			"an undo does not fully restore files that expire, such as \"%s\"",
			plan->expiring.example);
	}
}

static int64_t find_tree(struct mount_call *call)
{
	/* Exit closes it. */
	return control_open(call->mount, call->file, O_PATH);
}

/* Prints one word for a shell, in a form that is safe for a terminal. */
static void print_quoted(const char *text)
{
	static const char plain[] =
		"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789/._-";
	char escaped[TEXT_ESCAPE_LEN * 2 * PATH_MAX];
	const size_t len = strlen(text);
	const bool is_printable = text_escape(escaped, sizeof(escaped), text,
					      len, TEXT_MESSAGE) == len;

	if (strspn(text, plain) == len) {
		(void)fputs(text, stderr);
		return;
	}
	(void)fputs(is_printable ? "'" : "$'", stderr);
	for (const char *c = text; *c != '\0'; c++) {
		if (is_printable && *c == '\'') {
			(void)fputs("'\\''", stderr);
		} else if (is_printable || strchr(plain, *c) != NULL) {
			(void)fputc(*c, stderr);
		} else {
			(void)fprintf(stderr, "\\%03o", (unsigned char)*c);
		}
	}
	(void)fputc('\'', stderr);
}

void advice_undo(const struct plan_request *request, int64_t before)
{
	const struct arguments *args = request->args;
	const bool is_root = strcmp(args->path, ".") == 0;
	char path[2 * PATH_MAX];
	struct err err;
	int64_t rv;

	(void)snprintf(path, sizeof(path), ".rev/%" PRId64, before);
	rv = control_read(args->mount, path, find_tree, NULL, &err);
	if (rv < 0) {
		output_note(WARNING "revision %" PRId64
				    " would undo this, but: %s",
			    before, err.text);
	} else if (request->is_revert) {
		output_note(
			"To undo this, repeat the command with --to %" PRId64,
			before);
	} else {
		(void)snprintf(path, sizeof(path), "%s%s%s", args->mount,
			       is_root ? "" : "/", is_root ? "" : args->path);
		(void)fputs("To undo this, run: huffctl revert ", stderr);
		print_quoted(path);
		(void)fprintf(stderr, " --to %" PRId64 "%s\n", before,
			      args->force ? " --force" : "");
	}
}
