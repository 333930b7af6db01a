/* Keeps the record of the last edit; see edit.h. */
#include "fs/huffctl/deploy/edit.h"

#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "store/base/file.h"

_Static_assert(sizeof(struct edit) == 512, "the record is one sector");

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

bool edit_is_blamed(const struct edit *edit)
{
	return edit->state == EDIT_BLAMED && !work_has(WORK_RELOAD);
}

void edit_begin(void *deployment)
{
	const struct deployment *d = deployment;
	const struct edit edit = {.contents = d->contents,
				  .revision = d->staged_revision,
				  .state = EDIT_TRIED,
				  .source_changed = d->source_changed,
				  .was_stopped = reload_service_is_stopped(d)};

	step_must_errno(file_create_in_place(WORK_EDIT, &edit, sizeof(edit)),
			"write to", d->work);
}

/* An error leaves the state EDIT_TRIED, and must not prevent the rollback. */
void edit_fail(const struct deployment *d)
{
	const int fd = open(WORK_EDIT, O_WRONLY | O_DSYNC | O_CLOEXEC);
	struct edit edit = edit_load();

	edit.state = d->may_blame ? EDIT_BLAMED : EDIT_SUSPECT;
	(void)snprintf(edit.reason, sizeof(edit.reason), "%.*s",
		       (int)sizeof(edit.reason) - 1, d->failure.text);
	(void)file_write(fd, &edit, sizeof(edit), 0);
	(void)close(fd);
}

void edit_drop_if_finished(void)
{
	if (edit_load().state == EDIT_TRIED && !work_has(WORK_NEXT) &&
	    !rollback_is_possible()) {
		remove_tree(WORK_EDIT);
	}
}
