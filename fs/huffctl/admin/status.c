/* The commands status, member list and locks. They need no quorum. */
#include <unistd.h>

#include "fs/huffctl/admin/table.h"
#include "fs/huffctl/client/control.h"
#include "fs/huffctl/commands.h"
#include "fs/huffctl/output.h"

#define CLEAR_SCREEN "\033[H\033[J"

/* Wraps only on a terminal, because scripts rely on one line for each row. */
static struct page standard_output(void)
{
	return (struct page){stdout, isatty(STDOUT_FILENO) == 1};
}

static int print_status(const struct arguments *args)
{
	const struct page page = standard_output();
	struct err err = {.text = ""};
	struct report report;
	json_t *json = NULL;
	int rv = control_report(args->mount, &report, &json, &err);

	if (args->watch && !args->json) {
		(void)fputs(isatty(STDOUT_FILENO) ? CLEAR_SCREEN : "\n",
			    stdout);
	}
	if (rv != 0) {
		(void)fflush(stdout); /* The caller checks for errors. */
		return output_error(&err);
	}
	if (args->json) {
		output_json(json);
	} else {
		table_print_status(&page, &report);
	}
	json_decref(json);
	return 0;
}

int status_show(const struct arguments *args)
{
	int status = print_status(args);

	/* Watching continues after an error: the node may be restarting. */
	while (args->watch && fflush(stdout) == 0 && !ferror(stdout)) {
		(void)sleep(1);
		status = print_status(args);
	}
	return status;
}

int status_list_members(const struct arguments *args)
{
	const struct page page = standard_output();
	const struct report *report = control_load(args->mount);

	if (args->json) {
		output_json(json_object_get(report->json, "members"));
	} else {
		table_print_members(&page, report);
	}
	return 0;
}

int status_list_locks(const struct arguments *args)
{
	struct err err = {.text = ""};
	json_t *json;

	output_check(control_locks(args->mount, &json, &err), &err);
	if (args->json) {
		output_json(json);
	} else {
		table_print_locks(&(struct page){stdout, true}, json);
	}
	json_decref(json);
	return 0;
}
