/*
 * The command join: sets up a node from an invitation, or resumes that. The
 * daemon does the joining, so it goes on if this command is killed.
 */
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "fs/huffctl/output.h"
#include "fs/huffctl/progress.h"
#include "fs/huffctl/setup/arrival.h"
#include "fs/huffctl/setup/listen.h"
#include "fs/huffctl/setup/service.h"

static int check_usage(const struct arguments *args, struct err *err)
{
	if (args->witness && (args->learner || args->mount != NULL)) {
		err_set(err, ERR_EXIT_USAGE,
			"a witness votes and has no mount, so --witness excludes "
			"--learner and --mount");
		return -EINVAL;
	}
	return 0;
}

static int read_invitation(struct invitation *out, struct err *err)
{
	char text[2 * INVITATION_TEXT_MAX] = "";

	if (!isatty(STDIN_FILENO)) {
		(void)!fread(text, 1, sizeof(text) - 1, stdin);
	} else {
		output_note("Paste the line that huffctl invite prints on a "
			    "member:");
		(void)!fgets(text, sizeof(text), stdin);
	}
	return invitation_parse(text, out, err);
}

static int create_files(struct layout *layout, const struct arguments *args,
			const struct invitation *invitation, struct err *err)
{
	int rv = listen_choose(args->listen, invitation, layout->listen, err);

	if (rv == 0 && args->witness) {
		rv = listen_choose_http(layout->http, err);
	}
	return rv == 0 ? layout_create(layout, invitation, err) : rv;
}

/*
 * A node without data asks the members in its configuration, which may be gone;
 * the first node lists only itself. It then asks those of the invitation.
 */
static int start_and_await(const struct service *service,
			   const struct invitation *invitation,
			   struct arrival *arrival, struct err *err)
{
	char members[INVITATION_LIST_MAX];
	struct err ignored;
	int rv;

	invitation_list(invitation, members);
	if (strcmp(members, service->layout->join) != 0 &&
	    !layout_has_cluster(service->layout)) {
		rv = service_redirect(service, members, err);
		if (rv == 0) {
			rv = arrival_await(arrival, err);
		}
		if (rv != 0) {
			(void)service_start(service, &ignored);
			return rv;
		}
	}
	rv = service_start(service, err);
	return rv == 0 ? arrival_await(arrival, err) : rv;
}

/* Removes a new node that no cluster knows. Returns false if it has to stay. */
static bool undo(struct layout *layout, const struct service *service)
{
	struct err ignored;

	if (layout_has_cluster(layout)) {
		return false;
	}
	service_stop(service);
	if (layout_remove(layout, true)) {
		return true;
	}
	/* It was invited at the last moment, and the cluster may need it. */
	(void)service_start(service, &ignored);
	return false;
}

static void print_result(const struct layout *layout, const char *role)
{
	if (layout->mount[0] == '\0') {
		output_note("This node is a witness. Its health is at "
			    "http://%s/readyz.",
			    layout->http);
	} else {
		output_note("This node is a %s, and is mounted on %s.", role,
			    layout->mount);
	}
}

int join_run(const struct arguments *args)
{
	static struct layout layout;
	struct arrival arrival = {.layout = &layout};
	struct invitation invitation;
	struct service service;
	struct err err;
	bool is_new;

	if (check_usage(args, &err) != 0 ||
	    layout_init(&layout, args, &err) != 0 ||
	    read_invitation(&invitation, &err) != 0) {
		return output_error(&err);
	}
	progress_begin();
	is_new = !layout_exists(&layout);
	if (is_new ? create_files(&layout, args, &invitation, &err)
		   : layout_load(&layout, args, &invitation.token, &err)) {
		return output_error(&err);
	}
	output_note("This node's address is %s.", layout.listen);
	service_init(&service, &layout, args);
	arrival.addresses_n = invitation.addresses_n;
	if (start_and_await(&service, &invitation, &arrival, &err) != 0) {
		(void)output_error(&err);
		if (is_new && undo(&layout, &service)) {
			output_note("Nothing was kept, so you can repeat the "
				    "command.");
		} else {
			output_note(
				"The node is kept, with its settings in %s. "
				"Repeat the command to resume.",
				layout.config);
		}
		return (int)err.exit_status;
	}
	print_result(&layout, arrival.role);
	service_explain(&service);
	return 0;
}
