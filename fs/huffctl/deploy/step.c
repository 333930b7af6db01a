/* Child processes that fail by exiting; see step.h. */
#include "fs/huffctl/deploy/step.h"

#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "fs/huffctl/client/deadline.h"
#include "fs/huffctl/client/mount.h"
#include "fs/huffctl/history/hold.h"
#include "fs/huffctl/output.h"
#include "store/base/check.h"

struct step {
	void (*run)(void *data);
	void *data;
};

static struct {
	struct err err;
	bool is_pruned;
} *failure;
static bool is_in_step;

void *step_share(size_t size)
{
	void *memory = mmap(NULL, size, PROT_READ | PROT_WRITE,
			    MAP_SHARED | MAP_ANONYMOUS, -1, 0);

	CHECK(memory != MAP_FAILED);
	return memory;
}

static void run_locally(void *data)
{
	const struct step *step = data;

	is_in_step = true;
	/* Reopen 0 to 2, which deadline_run() closed, for shell commands. */
	while (step_must_syscall(open("/dev/null", O_RDWR), "open",
				 "/dev/null") < STDERR_FILENO) {
	}
	step->run(step->data);
	hold_end();
}

static int64_t run_in_mount(struct mount_call *call)
{
	run_locally((void *)call->ctx);
	return 0;
}

int step_run(void (*run)(void *data), void *data, const char *mount,
	     struct err *err)
{
	struct step step = {run, data};
	struct mount_call call = {.mount = mount,
				  .file = "",
				  .run = run_in_mount,
				  .ctx = &step,
				  .timeout_ms = MOUNT_NO_TIMEOUT};
	int rv;

	if (failure == NULL) {
		failure = step_share(sizeof(*failure));
	}
	failure->is_pruned = false;
	err_set(&failure->err, ERR_EXIT_FAILURE,
		"a child process was killed, or could not start");
	if (mount != NULL) {
		rv = mount_call(&call, NULL);
	} else {
		rv = deadline_run(run_locally, NULL, &step, sizeof(step),
				  INT_MAX);
	}
	if (rv == -ETIMEDOUT && mount != NULL) {
		return mount_explain(mount, "", rv, err);
	}
	if (rv != 0) {
		err_set(err, failure->err.exit_status, "%s", failure->err.text);
	}
	return failure->is_pruned ? -ESTALE : rv;
}

void step_fail(enum err_exit status, const char *format, ...)
{
	struct err err = {.exit_status = status};
	va_list ap;

	va_start(ap, format);
	(void)vsnprintf(err.text, sizeof(err.text), format, ap);
	va_end(ap);
	if (!is_in_step) {
		output_die(status, "%s", err.text);
	}
	failure->err = err;
	hold_end();
	_exit(1);
}

uint64_t step_must(int64_t rv, const struct err *err)
{
	if (rv < 0) {
		step_fail(err->exit_status, "%s", err->text);
	}
	return (uint64_t)rv;
}

int step_must_errno(int rv, const char *verb, const char *path)
{
	if (is_in_step && (rv == -ESTALE || rv == -ENODATA || rv == -EFBIG)) {
		failure->is_pruned = true;
	}
	if (rv < 0) {
		step_fail(ERR_EXIT_FAILURE, "cannot %s %.300s: %s", verb, path,
			  strerror(-rv));
	}
	return rv;
}

int step_must_syscall(long result, const char *verb, const char *path)
{
	return step_must_errno(result < 0 ? -errno : (int)result, verb, path);
}

void step_sync(void)
{
	const int fd = open(".", O_RDONLY | O_CLOEXEC);

	step_must_syscall(syncfs(fd), "sync", "the files");
	(void)close(fd);
}
