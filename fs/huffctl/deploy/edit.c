/* Keeps the record of the last edit; see edit.h. */
#include "fs/huffctl/deploy/edit.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "store/base/file.h"

static_assert(sizeof(struct edit) == 512, "the record is one sector");

struct edit edit_load(void)
{
	const int fd = open(WORK_EDIT, O_RDONLY | O_CLOEXEC);
	struct edit edit;

	if (fd < 0 || file_read(fd, &edit, sizeof(edit), 0) != 0 ||
	    edit.state > EDIT_BLAMED) {
		edit = (struct edit){.state = EDIT_NONE};
	}
	(void)close(fd);
	edit.reason[sizeof(edit.reason) - 1] = '\0';
	return edit;
}

static int overwrite(const struct edit *edit)
{
	const int fd = open(WORK_EDIT, O_WRONLY | O_DSYNC | O_CLOEXEC);
	const int rv = fd < 0 ? -errno : file_write(fd, edit, sizeof(*edit), 0);

	(void)close(fd);
	return rv;
}

bool edit_is_blamed(const struct edit *edit)
{
	return edit->retries > 0 ||
	       (edit->state == EDIT_BLAMED && !work_has(WORK_RELOAD));
}

static void begin_retry(const struct deployment *d)
{
	struct edit edit = edit_load();

	edit.state = EDIT_TRIED;
	edit.may_stay_stopped = false;
	edit.retries++;
	step_must_errno(overwrite(&edit), "write to", d->work);
}

void edit_begin(void *deployment)
{
	const struct deployment *d = deployment;
	struct edit edit = {.contents = d->contents,
			    .revision = d->staged_revision,
			    .state = EDIT_TRIED,
			    .source_changed = d->source_changed};

	if (d->is_retry) {
		begin_retry(d);
		return;
	}
	edit.may_stay_stopped = reload_service_is_stopped(d);
	step_must_errno(file_create_in_place(WORK_EDIT, &edit, sizeof(edit)),
			"write to", d->work);
}

/*
 * Ignores a failed write, which must not prevent the rollback. The state then
 * stays EDIT_TRIED.
 */
void edit_fail(const struct deployment *d)
{
	struct edit edit = edit_load();

	edit.state = d->may_blame ? EDIT_BLAMED : EDIT_SUSPECT;
	(void)snprintf(edit.reason, sizeof(edit.reason), "%.*s",
		       (int)sizeof(edit.reason) - 1, d->failure.text);
	(void)overwrite(&edit);
}

void edit_abandon(void)
{
	struct edit edit = edit_load();

	if (edit.retries == 0) {
		remove_tree(WORK_EDIT);
		return;
	}
	edit.state = EDIT_BLAMED;
	edit.may_stay_stopped = true;
	(void)overwrite(&edit);
}

void edit_abandon_if_finished(void)
{
	if (edit_load().state == EDIT_TRIED && !work_has(WORK_NEXT) &&
	    !rollback_is_possible()) {
		edit_abandon();
	}
}
