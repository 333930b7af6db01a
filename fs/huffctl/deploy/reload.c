/* Reloads the service, through the user's command or its unit. */
#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "fs/huffctl/deploy/edit.h"
#include "fs/huffctl/setup/service.h"
#include "store/base/thread.h"

enum { OBSERVE_MS = 1000, POLL_MS = 100 };

const char *reload_property(const char *unit, const char *name)
{
	static struct err shown;

	return unit[0] == '\0' ? ""
			       : service_show(&(struct service){.unit = unit},
					      name, &shown);
}

static bool has_state(const struct deployment *d, const char *state)
{
	return strcmp(reload_property(d->service, "ActiveState"), state) == 0;
}

bool reload_service_is_stopped(const struct deployment *d)
{
	return has_state(d, "deactivating") ||
	       (has_state(d, "inactive") &&
		reload_property(d->service, "Job")[0] == '\0');
}

bool reload_can_test_edit(const struct deployment *d)
{
	return d->service[0] != '\0' ? has_state(d, "active")
				     : d->reload[0] != '\0';
}

/*
 * An edit is not blamed for a reload during a boot or shutdown, when a service
 * may fail for lack of a dependency.
 */
static bool is_booting_or_stopping(void)
{
	struct err state = {0};

	if (access("/run/systemd/system", F_OK) == 0) {
		(void)service_run((const char *[]){"systemctl",
						   "is-system-running", NULL},
				  &state);
	}
	return strcmp(state.text, "initializing") == 0 ||
	       strcmp(state.text, "starting") == 0 ||
	       strcmp(state.text, "stopping") == 0;
}

static int systemctl(const struct deployment *d, const char *verb,
		     struct err *err)
{
	char command[2 * NAME_MAX];

	(void)snprintf(command, sizeof(command), "systemctl %s '%s'", verb,
		       d->service);
	return shell_run(d, command, NULL, err);
}

/*
 * Checks that the unit keeps running after its reload. It also compares
 * invocation IDs, because a unit that systemd restarts after each crash is
 * active most of the time.
 */
static int check_unit_stays_active(const struct deployment *d, struct err *err)
{
	const uint64_t deadline_ms = clock_ms() + d->timeout_ms;
	char invocation[ERR_TEXT_MAX];

	(void)poll(NULL, 0, OBSERVE_MS);
	(void)snprintf(invocation, sizeof(invocation), "%s",
		       reload_property(d->service, "InvocationID"));
	(void)poll(NULL, 0, OBSERVE_MS);
	while (has_state(d, "reloading")) {
		if (clock_ms() >= deadline_ms) {
			return FAIL_WITH(-ETIMEDOUT, err, ERR_EXIT_FAILURE,
					 "%s is still reloading", d->service);
		}
		(void)poll(NULL, 0, POLL_MS);
	}
	if (!has_state(d, "active") ||
	    strcmp(invocation, reload_property(d->service, "InvocationID")) !=
		    0) {
		return FAIL_WITH(
			-EIO, err, ERR_EXIT_FAILURE,
			"%s did not keep running; see journalctl -u %s",
			d->service, d->service);
	}
	return 0;
}

static int reload_unit(const struct deployment *d, struct err *err)
{
	const struct edit edit = edit_load();
	const bool has_command = d->reload[0] != '\0';
	const char *verb = has_command ? "start" : "reload-or-restart";
	int rv;

	if ((edit.state == EDIT_NONE || edit.may_stay_stopped) &&
	    reload_service_is_stopped(d)) {
		return 0;
	}
	/* Only a restart ends the job of a reload that has timed out. */
	if (edit.state == EDIT_SUSPECT &&
	    reload_property(d->service, "Job")[0] != '\0') {
		verb = "restart";
	}
	(void)systemctl(d, "reset-failed", err);
	rv = systemctl(d, verb, err);
	if (rv == 0 && has_command) {
		rv = shell_run(d, d->reload, NULL, err);
	}
	return rv == 0 ? check_unit_stays_active(d, err) : rv;
}

void reload_if_due(void *deployment)
{
	struct deployment *d = deployment;
	struct err err;
	bool is_system_up;
	int rv = 0;

	if (!work_has(WORK_RELOAD) || work_has(WORK_NEXT) ||
	    work_has(WORK_ROLLBACK)) {
		return;
	}
	is_system_up = !is_booting_or_stopping();
	if (d->service[0] != '\0') {
		rv = reload_unit(d, &err);
	} else if (d->reload[0] != '\0') {
		rv = shell_run(d, d->reload, NULL, &err);
	}
	if (rv != 0) {
		d->may_blame = is_system_up && rv != -ETIMEDOUT;
		step_fail(ERR_EXIT_FAILURE, "%s", err.text);
	}
	if (rollback_is_possible()) {
		remove_tree(WORK_EDIT);
	}
	step_must_syscall(unlink(WORK_RELOAD), "write to", d->work);
	work_sync(d);
	rollback_discard();
}
