/* Runs systemctl for the backup units; see timer.h. */
#include "fs/huffctl/setup/timer.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "fs/huffctl/backup/jobs.h"
#include "fs/huffctl/output.h"

#define RUN(err, ...) service_run((const char *[]){__VA_ARGS__, NULL}, err)

enum { UNIT_MAX = 2 * NAME_MAX, TIMEOUT_STATUS = 124 };

struct names {
	char timer[UNIT_MAX];
	char service[UNIT_MAX];
	/* The file that records a success; see backup/jobs.h. */
	char success[sizeof(BACKUP_JOBS_DIR) + UNIT_MAX];
};

/* Returns false if the node has no unit. */
static bool find_names(const struct service *service, struct names *out)
{
	const char *instance;
	int len;

	if (service->unit == NULL) {
		return false;
	}
	instance = service->unit + strlen("huffleraft");
	len = (int)(strrchr(instance, '.') - instance);
	(void)snprintf(out->timer, UNIT_MAX, "huffleraft-backup%.*s.timer", len,
		       instance);
	(void)snprintf(out->service, UNIT_MAX, "huffleraft-backup%s", instance);
	(void)snprintf(out->success, sizeof(out->success),
		       BACKUP_JOBS_DIR "/%s", out->timer);
	return true;
}

void timer_enable(const struct service *service)
{
	struct names names;

	if (find_names(service, &names)) {
		/* Delete the record of an earlier node's backups. */
		(void)unlink(names.success);
		(void)RUN(NULL, "systemctl", "enable", "--now", names.timer);
	}
}

void timer_disable(const struct service *service)
{
	struct names names;

	if (find_names(service, &names)) {
		(void)RUN(NULL, "systemctl", "disable", "--now", names.timer);
		(void)RUN(NULL, "systemctl", "reset-failed", names.service);
		(void)unlink(names.success);
	}
}

/* Prints the unit's BACKUP_DIR, which systemctl quotes if it has a space. */
static void print_directory(const char *unit)
{
	struct err shown;
	const char *all = service_show(&(struct service){.unit = unit},
				       "Environment", &shown);
	const char *at = strstr(all, "BACKUP_DIR=");
	const char *end = at != NULL && at > all && at[-1] == '"' ? "\"" : " ";
	const char *dir = at != NULL ? strchr(at, '=') + 1 : "BACKUP_DIR";

	output_note("Daily backups go to %.*s.", (int)strcspn(dir, end), dir);
}

void timer_explain(const struct service *service)
{
	struct names names;
	struct err err;

	if (!find_names(service, &names)) {
		output_note("No timer backs this node up. Have cron run "
			    "huffctl snapshot rotate.");
		return;
	}
	if (RUN(NULL, "systemctl", "is-enabled", names.timer) != 0) {
		output_note("No timer backs this node up.");
		output_note(
			"  For daily backups, run: systemctl enable --now %s",
			names.timer);
		return;
	}
	print_directory(names.service);
	if (access(names.success, F_OK) == 0 ||
	    RUN(&err, "timeout", "20", "systemctl", "start", names.service) ==
		    0) {
		return;
	}
	output_note("  The first one %s; see journalctl -u %s",
		    (int)err.exit_status == TIMEOUT_STATUS ? "is still running"
							   : "has failed",
		    names.service);
}
