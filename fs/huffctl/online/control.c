/* Every call into the mount runs in a child process; see deadline.c. */
#include "fs/huffctl/online/control.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "fs/huffctl/online/deadline.h"
#include "fs/huffctl/online/mount.h"
#include "fs/huffctl/online/spool.h"
#include "store/base/check.h"
#include "store/base/thread.h"
#include "store/format/transaction.h"

struct reading {
	const char *mount;
	const char *name;
	char text[REPORT_FILE_MAX];
	int rv;
};

struct changing {
	const char *mount;
	const struct control_change *change;
	uint64_t deadline_ms;
	int rv;
	uint64_t first_inode;
	struct err err;    /* Of CONTROL_CALL; may be empty. */
	bool is_read_only; /* The mount; otherwise -EROFS means no quorum. */
	bool is_missing; /* The control file; otherwise -ENOENT is a result. */
};

static int make_path(char out[PATH_MAX], const char *mount, const char *file,
		     const char *entry)
{
	int len = snprintf(out, PATH_MAX, "%s/%s%s%s", mount, file,
			   entry[0] == '\0' ? "" : "/", entry);

	return len < PATH_MAX ? 0 : -ENAMETOOLONG;
}

int control_open(const char *mount, const char *file, int flags)
{
	char path[PATH_MAX];
	int rv = make_path(path, mount, file, "");

	if (rv != 0) {
		return rv;
	}
	rv = open(path, flags | O_NOFOLLOW | O_CLOEXEC);
	return rv < 0 ? -errno : rv;
}

int64_t control_revision(const char *mount)
{
	char text[sizeof("9223372036854775807\n")] = "";
	const int fd = control_open(mount, ".revision", O_RDONLY);
	int64_t rv;

	if (fd < 0) {
		return fd;
	}
	rv = read(fd, text, sizeof(text) - 1) < 0 ? -errno
						  : strtoll(text, NULL, 10);
	(void)close(fd); /* Nothing was written. */
	return rv;
}

static void explain_missing(const char *mount, const char *file,
			    struct err *err)
{
	err_set(err, ERR_EXIT_MISMATCH,
		"the daemon of %s is of an older release, which has no %s; "
		"restart it with the new version",
		mount, file);
}

/* ---- Reading ----------------------------------------------------------- */

static void run_read(void *data)
{
	struct reading *r = data;
	int fd = control_open(r->mount, r->name, O_RDONLY);
	size_t len = 0;
	ssize_t n = 1;

	if (fd < 0) {
		r->rv = fd;
		return;
	}
	while (n > 0 && len < sizeof(r->text)) {
		n = read(fd, r->text + len, sizeof(r->text) - len);
		len += n > 0 ? (size_t)n : 0;
	}
	if (n == 0) {
		r->text[len] = '\0';
	} else {
		r->rv = n < 0 ? -errno : -EFBIG;
	}
	(void)close(fd); /* Nothing was written. */
}

static int read_file(const char *mount, const char *name, struct reading *out,
		     struct err *err)
{
	int rv;

	*out = (struct reading){.mount = mount, .name = name};
	rv = deadline_run(run_read, NULL, out, sizeof(*out), MOUNT_TIMEOUT_MS);
	if (rv == 0) {
		rv = out->rv;
	}
	return rv == 0 ? 0 : mount_explain(mount, name, rv, err);
}

int control_text(const char *mount, const char *name, char out[REPORT_FILE_MAX],
		 struct err *err)
{
	struct reading file;
	int rv = read_file(mount, name, &file, err);

	memcpy(out, file.text, sizeof(file.text));
	return rv;
}

int control_report(const char *mount, struct report *out, json_t **json,
		   struct err *err)
{
	struct reading status;
	struct reading members;
	struct reading health;
	json_t *combined;
	int rv = read_file(mount, ".status.json", &status, err);

	if (rv == 0) {
		rv = read_file(mount, ".members", &members, err);
	}
	if (rv == 0) {
		rv = read_file(mount, ".health", &health, err);
	}
	if (rv != 0) {
		return rv;
	}
	combined = report_combine(status.text, members.text, health.text);
	if (combined == NULL) {
		err_set(err, ERR_EXIT_FAILURE,
			"the control files of %s are malformed", mount);
		return -EBADMSG;
	}
	report_parse(combined, out);
	if (json != NULL) {
		*json = json_incref(combined);
	}
	json_decref(combined);
	return 0;
}

void control_add_fingerprints(const char *mount, struct report *report)
{
	struct reading file;

	if (read_file(mount, ".ctl/fingerprints", &file, NULL) == 0) {
		report_add_fingerprints(report, file.text);
	}
}

int control_keeper(const char *mount, pid_t *out, struct err *err)
{
	struct reading file;
	int rv = read_file(mount, ".ctl/keeper", &file, err);

	*out = rv == 0 ? (pid_t)strtol(file.text, NULL, 10) : 0;
	return rv == -ENOENT ? 0 : rv; /* Older releases lack the file. */
}

/* .locks is too large for a struct reading. */
struct spooling {
	const char *mount;
	struct spool spool;
	int rv;
};

static void run_spool(void *data)
{
	struct spooling *s = data;
	/* Exit closes it. */
	int fd = control_open(s->mount, ".locks", O_RDONLY);

	s->rv = fd < 0 ? fd : spool_fill(&s->spool, fd);
}

static int spool_locks(struct spooling *s, json_t **out)
{
	int rv = deadline_run(run_spool, NULL, s, sizeof(*s), MOUNT_TIMEOUT_MS);

	if (rv == 0) {
		rv = s->rv != 0 ? s->rv : spool_map(&s->spool);
	}
	if (rv != 0) {
		return rv;
	}
	*out = json_loadb(s->spool.data, s->spool.len, 0, NULL);
	return *out == NULL ? -EBADMSG : 0;
}

int control_locks(const char *mount, json_t **out, struct err *err)
{
	struct spooling s = {.mount = mount};
	int rv = spool_open(&s.spool);

	if (rv == 0) {
		rv = spool_locks(&s, out);
		spool_close(&s.spool);
	}
	if (rv == -ENOENT) {
		explain_missing(mount, ".locks", err);
		return rv;
	}
	return rv == 0 ? 0 : mount_explain(mount, ".locks", rv, err);
}

static json_int_t get_count(const json_t *json, const char *key)
{
	return json_integer_value(json_object_get(json, key));
}

void control_add_locks(const char *mount, struct report *report)
{
	json_t *json = NULL;

	if (control_locks(mount, &json, NULL) == 0) {
		report->locks = (struct report_locks){
			.used = get_count(json, "used"),
			.top_uid = get_count(json, "top_uid"),
			.top_used = get_count(json, "top_used"),
		};
		json_decref(json);
	}
}

struct calling {
	const char *mount;
	int64_t (*call)(const char *mount, const void *ctx, struct err *err);
	const void *ctx;
	int64_t result;
	struct err err;
};

static void run_call(void *data)
{
	struct calling *c = data;

	c->result = c->call(c->mount, c->ctx, &c->err);
}

static bool daemon_answers(const void *data)
{
	const struct calling *c = data;
	struct reading probe;

	return read_file(c->mount, ".status", &probe, NULL) != -ETIMEDOUT;
}

int64_t control_read(const char *mount, const char *file,
		     int64_t (*call)(const char *mount, const void *ctx,
				     struct err *err),
		     const void *ctx, struct err *err)
{
	const time_t start = time(NULL);
	struct calling c = {.mount = mount, .call = call, .ctx = ctx};
	int rv = deadline_run(run_call, daemon_answers, &c, sizeof(c),
			      MOUNT_PROBE_MS);

	if (rv != 0) {
		return mount_explain(mount, file, rv, err);
	}
	*err = c.err;
	if (c.result < 0 && c.err.text[0] == '\0') {
		(void)control_explain_read(mount, file, (int)c.result, start,
					   err);
	}
	return c.result;
}

/* ---- Changing ---------------------------------------------------------- */

static void run_open(void *data)
{
	struct reading *r = data;

	r->rv = control_open(r->mount, r->name, O_WRONLY); /* Exit closes it. */
}

bool control_is_denied(const char *mount, const char *file)
{
	struct reading r = {.mount = mount, .name = file};

	return deadline_run(run_open, NULL, &r, sizeof(r), MOUNT_TIMEOUT_MS) ==
		       0 &&
	       r.rv == -EACCES;
}

/* After a short write, the next one reports the error. */
static int write_all(int fd, const char *text, size_t left)
{
	while (left > 0) {
		ssize_t n = write(fd, text, left);

		if (n < 0) {
			return -errno;
		}
		text += n;
		left -= (size_t)n;
	}
	return 0;
}

/* Adds the claim to a document that is an object with at least one key. */
static int write_claiming(int fd, const char *text)
{
	const char *user = getenv("SUDO_USER");
	const char *end = strrchr(text, '}');
	char *claim;
	int rv;

	if (user == NULL || !transaction_is_claim(user, strlen(user))) {
		return write_all(fd, text, strlen(text));
	}
	claim = json_dumps(json_pack("{s:s}", "claim", user), JSON_COMPACT);
	CHECK(claim != NULL); /* Exit frees it. */
	claim[0] = ',';
	rv = write_all(fd, text, (size_t)(end - text));
	return rv != 0 ? rv : write_all(fd, claim, strlen(claim));
}

static int read_first_inode(int fd, uint64_t *out)
{
	char text[128];
	const ssize_t n = read(fd, text, sizeof(text));

	if (n < 0) {
		return -ETIMEDOUT; /* It has been applied. */
	}
	/* Exit frees the object. */
	*out = (uint64_t)get_count(json_loadb(text, (size_t)n, 0, NULL),
				   "first_inode");
	return 0;
}

static int write_file(struct changing *c)
{
	const struct control_change *change = c->change;
	const char *text = change->argument;
	int fd = control_open(c->mount, change->file,
			      change->first_inode != NULL ? O_RDWR : O_WRONLY);
	int rv;

	if (fd < 0) {
		c->is_missing = fd == -ENOENT;
		return fd;
	}
	rv = change->claims ? write_claiming(fd, text)
			    : write_all(fd, text, strlen(text));
	if (rv == 0 && change->first_inode != NULL) {
		rv = read_first_inode(fd, &c->first_inode);
	}
	/* Only close() can report that a document for .txn is incomplete. */
	return close(fd) != 0 && rv == 0 ? -errno : rv;
}

static int change_entry(const char *mount, const struct control_change *change)
{
	char path[PATH_MAX];
	int rv = make_path(path, mount, change->file, change->argument);

	if (rv != 0) {
		return rv;
	}
	rv = change->action == CONTROL_MKDIR ? mkdir(path, 0755) : rmdir(path);
	return rv == 0 ? 0 : -errno;
}

static void run_change(void *data)
{
	struct changing *c = data;
	struct statvfs st;

	if (c->change->action == CONTROL_CALL) {
		c->rv = c->change->call(c->change->ctx, &c->err);
	} else if (c->change->action == CONTROL_WRITE) {
		c->rv = write_file(c);
	} else {
		c->rv = change_entry(c->mount, c->change);
	}
	c->is_read_only = c->rv == -EROFS && statvfs(c->mount, &st) == 0 &&
			  (st.f_flag & ST_RDONLY) != 0;
}

/* A change may take long, but a stopped daemon must be noticed soon. */
static bool may_complete(const void *data)
{
	const struct changing *c = data;
	struct reading probe;

	return clock_ms() < c->deadline_ms &&
	       read_file(c->mount, ".status", &probe, NULL) != -ETIMEDOUT;
}

static enum err_exit exit_status_of(int rv)
{
	switch (rv) {
	case -EROFS:
	case -EBUSY:
	case -EAGAIN:
	case -EHOSTDOWN:
		return ERR_EXIT_UNAVAILABLE;
	case -ETIMEDOUT:
	case -EINTR:
		return ERR_EXIT_UNKNOWN;
	case -EOPNOTSUPP:
	case -EPROTONOSUPPORT:
		return ERR_EXIT_MISMATCH;
	case -EPERM:
	case -EKEYREJECTED:
		return ERR_EXIT_DENIED;
	case -ECANCELED:
		return ERR_EXIT_COMPARISON;
	default:
		return ERR_EXIT_FAILURE;
	}
}

/* Describes an error whose line in .error a concurrent call has replaced. */
static const char *default_reason(int rv)
{
	switch (rv) {
	case -EROFS:
		return "not applied: this node has no leader or quorum";
	case -ETIMEDOUT:
		return "no answer in time; a change may still take effect";
	case -ECANCELED:
		return "not applied: a comparison failed";
	default:
		return strerror(-rv);
	}
}

/* Such a reason belongs to a concurrent call on the same file. */
static bool contradicts(const char *reason, int rv)
{
	const char *opposite =
		rv == -ETIMEDOUT ? "not applied" : "outcome unknown";

	return strncmp(reason, opposite, strlen(opposite)) == 0;
}

/* Takes the reason from .error, if that describes the call on `subject`. */
static void quote_daemon(const char *mount, const char *subject, int rv,
			 time_t start, struct err *err)
{
	const char *reason = NULL;
	struct reading error;

	if (read_file(mount, ".error", &error, NULL) == 0) {
		reason = report_reason(error.text, subject, start);
	}
	if (reason == NULL || contradicts(reason, rv)) {
		reason = default_reason(rv);
	}
	err_set(err, exit_status_of(rv), "%.*s", (int)strcspn(reason, "\n"),
		reason);
}

int control_explain_read(const char *mount, const char *file, int rv,
			 time_t start, struct err *err)
{
	if (rv == -ENOENT) {
		explain_missing(mount, file, err);
	} else if (rv == -EACCES || rv == -EPERM) {
		err_set(err, ERR_EXIT_DENIED,
			"only root and the daemon's user can read %s", file);
	} else if (rv == -ENOTCONN || rv == -ECONNABORTED) {
		(void)mount_explain(mount, file, rv, err);
	} else {
		quote_daemon(mount, file, rv, start, err);
		if (err->exit_status == ERR_EXIT_UNKNOWN) {
			err->exit_status = ERR_EXIT_UNAVAILABLE;
		}
	}
	return rv;
}

static void explain(const struct changing *c, time_t start, struct err *err)
{
	const char *subject = c->change->subject != NULL ? c->change->subject
							 : c->change->argument;

	if (c->is_read_only) {
		err_set(err, ERR_EXIT_FAILURE,
			"%s is mounted read-only; use another mount", c->mount);
		return;
	}
	if (c->err.text[0] != '\0') {
		*err = c->err;
		return;
	}
	if (c->rv == -EACCES) {
		err_set(err, ERR_EXIT_DENIED,
			"only root and the daemon's user can %s",
			strcmp(c->change->file, ".txn") == 0
				? "use txn and put --if-rev"
				: "change the cluster");
		return;
	}
	if (c->is_missing) {
		explain_missing(c->mount, c->change->file, err);
		return;
	}
	quote_daemon(c->mount, subject, c->rv, start, err);
}

int control_apply(const char *mount, const struct control_change *change,
		  struct err *err)
{
	const time_t start = time(NULL);
	struct changing c = {
		.mount = mount,
		.change = change,
		.deadline_ms = clock_ms() + (uint64_t)change->timeout_ms,
	};
	int rv = deadline_run(run_change, may_complete, &c, sizeof(c),
			      MOUNT_PROBE_MS);

	if (rv == -ETIMEDOUT || rv == -ECANCELED || c.rv == -ENOTCONN ||
	    c.rv == -ECONNABORTED) {
		err_set(err, ERR_EXIT_UNKNOWN,
			"outcome unknown: the daemon of %s did not answer",
			mount);
		return -ETIMEDOUT;
	}
	if (rv != 0) {
		return mount_explain(mount, change->file, rv, err);
	}
	if (c.rv != 0) {
		explain(&c, start, err);
	}
	if (change->first_inode != NULL) {
		*change->first_inode = c.first_inode;
	}
	return c.rv;
}
