/* Writes and reads registrations and reports; see reports.h. */
#include "fs/huffctl/deploy/reports.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <string.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <xxhash.h>

#include "fs/huffctl/client/below.h"
#include "fs/huffctl/client/control.h"
#include "fs/huffctl/deploy/edit.h"
#include "store/base/check.h"
#include "store/base/text.h"

#define REPORT_SUFFIX ".report"
#define REPORT_FORMAT "{s:I, s:I, s:I, s:s, s:s}"
#define EDIT_SUFFIX   ".edit"
#define EDIT_FORMAT   "{s:s, s:I, s:b}"

/* Opens DEPLOY_REPORTS_DIR or returns -ENOENT. Fills in the node's status. */
static int open_reports(const char *mount, bool creates, struct report *node)
{
	char path[PATH_MAX + sizeof(DEPLOY_REPORTS_DIR)];
	struct err err;
	struct stat st;
	int fd;

	step_must(control_catch_up(mount, &err), &err);
	step_must(control_report(mount, node, NULL, &err), &err);
	(void)snprintf(path, sizeof(path), "%s/" DEPLOY_REPORTS_DIR, mount);
	if (creates && mkdir(path, 0700) != 0 && errno != EEXIST) {
		step_must_syscall(-1, "create", path);
	}
	fd = control_open(mount, DEPLOY_REPORTS_DIR, O_PATH);
	if (fd == -ENOENT && !creates) {
		return fd;
	}
	step_must_syscall(fstat(step_must_errno(fd, "open", path), &st), "open",
			  path);
	if (!S_ISDIR(st.st_mode) || st.st_uid != 0 || (st.st_mode & 077) != 0) {
		step_fail(
			ERR_EXIT_FAILURE,
			"%s is not private to root, so its reports may be false; delete it",
			path);
	}
	if (geteuid() != 0) {
		step_fail(ERR_EXIT_DENIED, "only root can see the deployments");
	}
	return fd;
}

/*
 * Returns NULL if the file is missing or invalid. A report that is not
 * ephemeral, such as a restored copy, is invalid.
 */
static json_t *load(int dir, const char *name)
{
	static char text[REPORT_FILE_MAX];
	const int fd = path_open_below(dir, name, O_RDONLY | O_NONBLOCK);
	struct stat st;
	ssize_t n = 0;

	if (fd == -ENOENT) {
		return NULL;
	}
	step_must_syscall(
		fstat(step_must_errno(fd, "read the report", name), &st),
		"read the report", name);
	if (st.st_uid == 0 &&
	    (strstr(name, REPORT_SUFFIX) == NULL ||
	     fgetxattr(fd, "user.huffleraft.ephemeral", NULL, 0) > 0)) {
		n = step_must_syscall(read(fd, text, sizeof(text)),
				      "read the report", name);
	}
	(void)close(fd);
	return n > 0 ? json_loadb(text, (size_t)n, 0, NULL) : NULL;
}

static void format_own_path(const struct deployment *d,
			    const struct report *node, const char *suffix,
			    char path[NAME_MAX])
{
	(void)snprintf(path, NAME_MAX,
		       DEPLOY_REPORTS_DIR "/%s-%016" PRIx64 "%s", node->id,
		       XXH3_64bits(d->directory, strlen(d->directory)), suffix);
}

static bool has_suffix(const struct item *it, const char *suffix)
{
	return it->path[1] == '/' &&
	       strcmp(strchrnul(it->path + 1, '.'), suffix) == 0;
}

/* Returns the current member that a file belongs to, or NULL. */
static const struct report_member *
owner_of(const struct item *it, const struct report *node, const char *suffix)
{
	const struct report_member *member;
	char id[REPORT_WORD_MAX];

	if (sscanf(it->path, "./%16[0-9a-f]", id) != 1 ||
	    !has_suffix(it, suffix) || report_find(node, id, &member) != 0) {
		return NULL;
	}
	return member;
}

static void must_write(const struct deployment *d, int rv,
		       const struct err *err)
{
	if (rv != 0) {
		step_fail(err->exit_status,
			  "cannot write to %s/" DEPLOY_REPORTS_DIR ": %s",
			  d->source.mount, err->text);
	}
}

/* Stores one of the deployment's files, or removes it if `value` is NULL. */
static void store(const struct deployment *d, const char *suffix,
		  const json_t *value)
{
	static struct report node;
	const int dir = open_reports(d->source.mount, value != NULL, &node);
	struct control_change change = {
		.action = CONTROL_WRITE, .file = ".txn", .subject = ".txn"};
	char path[NAME_MAX];
	const char *name = path + sizeof(DEPLOY_REPORTS_DIR);
	struct err err;

	format_own_path(d, &node, suffix, path);
	if (value == NULL) {
		if (dir >= 0 && unlinkat(dir, name, 0) != 0 &&
		    errno != ENOENT) {
			step_must_syscall(-1, "remove", path);
		}
		return;
	}
	if (json_equal(load(dir, name), value)) {
		return;
	}
	change.argument = json_dumps(
		json_pack("{s:[{s:s, s:s, s:s, s:o*}]}", "put", "path", path,
			  "value", json_dumps(value, 0), "mode", "0600",
			  "ephemeral",
			  strcmp(suffix, REPORT_SUFFIX) == 0 ? json_true()
							     : NULL),
		0);
	CHECK(change.argument != NULL);
	must_write(d, control_apply(d->source.mount, &change, &err), &err);
}

void reports_register(void *deployment)
{
	const struct deployment *d = deployment;
	static struct report node;
	const int dir = open_reports(d->source.mount, true, &node);
	const json_t *value = registration_encode(d, node.name);
	char path[NAME_MAX];
	const char *name = path + sizeof(DEPLOY_REPORTS_DIR);
	struct err err;
	int rv;

	step_must_errno(value == NULL ? -EILSEQ : 0, "register",
			d->source.relative);
	format_own_path(d, &node, "", path);
	rv = registration_store(d->source.mount, dir, name, load(dir, name),
				value, &err);
	must_write(d, rv, &err);
}

void reports_publish_edit(void *deployment)
{
	const struct deployment *d = deployment;
	const struct edit edit = edit_load();

	store(d, EDIT_SUFFIX,
	      !d->takes_turns || !edit.source_changed
		      ? NULL
		      : json_pack(EDIT_FORMAT, "source", d->source.relative,
				  "contents", (json_int_t)edit.contents,
				  "blamed", edit_is_blamed(&edit)));
}

void reports_publish(void *deployment)
{
	struct deployment *d = deployment;
	const struct outcome *o = &d->outcome;

	reports_register(d);
	reports_publish_edit(d);
	store(d, REPORT_SUFFIX,
	      json_pack(REPORT_FORMAT, "deployed", (json_int_t)o->deployed,
			"seen", (json_int_t)o->seen, "digest",
			(json_int_t)o->digest, "problem", o->problem, "notes",
			o->notes));
}

void reports_withdraw(void *deployment)
{
	store(deployment, REPORT_SUFFIX, NULL);
}

/* Otherwise deploy copy would bring a removed deployment back. */
static void unregister_namesakes(const struct deployment *d)
{
	static struct report node;
	const struct list files =
		list_scan(open_reports(d->source.mount, false, &node),
			  DEPLOY_REPORTS_DIR, LIST_TYPES);

	LIST_EACH (it, &files) {
		const char *directory;
		const char *name;

		if (has_suffix(it, "") && owner_of(it, &node, "") == NULL &&
		    json_unpack(load(files.fd, it->path), "{s:s, s:s}",
				"directory", &directory, "name", &name) == 0 &&
		    strcmp(directory, d->directory) == 0 &&
		    strcmp(name, node.name) == 0) {
			step_must_syscall(unlinkat(files.fd, it->path, 0),
					  "remove the report", it->path);
		}
	}
}

void reports_unregister(void *deployment)
{
	reports_withdraw(deployment);
	store(deployment, EDIT_SUFFIX, NULL);
	store(deployment, "", NULL);
	unregister_namesakes(deployment);
}

const char *reports_lock_path(const struct deployment *d)
{
	static char path[NAME_MAX];
	const char *source = d->source.relative;

	(void)snprintf(path, sizeof(path),
		       DEPLOY_REPORTS_DIR "/%016" PRIx64 ".lock",
		       XXH3_64bits(source, strlen(source)));
	return path;
}

void reports_create_lock(void *deployment)
{
	const struct deployment *d = deployment;
	const char *path = reports_lock_path(d);
	static struct report node;

	step_must_syscall(openat(open_reports(d->source.mount, true, &node),
				 path + sizeof(DEPLOY_REPORTS_DIR),
				 O_RDWR | O_CREAT | O_NOFOLLOW, 0600),
			  "create", path);
}

void reports_check_edits(void *deployment)
{
	struct deployment *d = deployment;
	static struct report node;
	const struct list files =
		list_scan(open_reports(d->source.mount, false, &node),
			  DEPLOY_REPORTS_DIR, LIST_TYPES);
	char own[NAME_MAX];

	format_own_path(d, &node, EDIT_SUFFIX, own);
	LIST_EACH (it, &files) {
		const struct report_member *member =
			owner_of(it, &node, EDIT_SUFFIX);
		const char *source;
		json_int_t contents;
		int is_blamed;

		d->is_held_back =
			d->source_changed && !d->is_retry && member != NULL &&
			strcmp(it->path + 1, strchr(own, '/')) != 0 &&
			json_unpack(load(files.fd, it->path), EDIT_FORMAT,
				    "source", &source, "contents", &contents,
				    "blamed", &is_blamed) == 0 &&
			strcmp(source, d->source.relative) == 0 &&
			(uint64_t)contents == d->contents;
		if (d->is_held_back) {
			step_fail(
				ERR_EXIT_FAILURE,
				"held back %" PRIu64 ": %s %s",
				d->staged_revision, report_label(member),
				is_blamed
					? "has taken this edit back"
					: "has not finished trying this edit");
		}
	}
}

/* A damaged registration gives a row without a report. */
static void read_row(const struct reports *r, int dir, const char *name,
		     struct reports_row *row)
{
	json_t *registered = load(dir, name);
	struct outcome *o = &row->outcome;
	char report[PATH_MAX];
	const char *directory = name;
	const char *source = "";
	const char *problem = "";
	const char *notes = "";

	(void)snprintf(report, sizeof(report), "%s" REPORT_SUFFIX, name);
	row->has_report = json_unpack(registered, "{s:s, s:s}", "directory",
				      &directory, "source", &source) == 0 &&
			  json_unpack(load(dir, report), REPORT_FORMAT,
				      "deployed", &o->deployed, "seen",
				      &o->seen, "digest", &o->digest, "problem",
				      &problem, "notes", &notes) == 0;
	(void)text_escape(row->directory, PATH_MAX, directory,
			  strlen(directory), TEXT_MESSAGE);
	(void)text_escape(o->problem, ERR_TEXT_MAX, problem, strlen(problem),
			  TEXT_MESSAGE);
	(void)snprintf(o->notes, NOTES_MAX, "%s", notes);
	(void)snprintf(row->source.relative, PATH_MAX, "%s", source);
	if (r->has_former) {
		registration_decode(dir, name, registered, &row->registration);
	}
}

void reports_read(void *reports)
{
	struct reports *r = reports;
	const struct list files =
		list_scan(open_reports(r->mount, false, &r->node),
			  DEPLOY_REPORTS_DIR, LIST_TYPES);

	r->n = 0;
	LIST_EACH (it, &files) {
		const struct report_member *member = owner_of(it, &r->node, "");

		if (member == NULL && !(r->has_former && has_suffix(it, ""))) {
			continue;
		}
		step_must_errno(r->n == REPORTS_ROWS_MAX ? -E2BIG : 0, "list",
				"the deployments");
		r->rows[r->n] = (struct reports_row){.member = member};
		(void)snprintf(r->rows[r->n].source.mount, PATH_MAX, "%s",
			       r->mount);
		read_row(r, files.fd, it->path, &r->rows[r->n++]);
	}
}
