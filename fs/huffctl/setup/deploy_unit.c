/* Runs systemctl for the units of deployments; see deploy_unit.h. */
#include "fs/huffctl/setup/deploy_unit.h"

#include <ctype.h>
#include <errno.h>
#include <glob.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "fs/huffctl/client/path.h"
#include "fs/huffctl/setup/service.h"
#include "store/base/check.h"
#include "store/base/file.h"
#include "store/base/text.h"

#define PREFIX "huffleraft-deploy@"
#define SYSTEMCTL(err, ...)                                                    \
	service_run((const char *[]){"systemctl", __VA_ARGS__, NULL}, err)

const char *deploy_unit_name(const char *directory)
{
	static char name[NAME_MAX] = PREFIX;
	size_t len = strlen(PREFIX);

	for (const char *c = directory + 1; *c != '\0'; c++) {
		if (len + sizeof(":00.service") > sizeof(name)) {
			return NULL;
		}
		if (*c == '/') {
			name[len++] = '-';
		} else if (isalnum((unsigned char)*c) || *c == '_' ||
			   (*c == '.' && c > directory + 1)) {
			name[len++] = *c;
		} else {
			len += (size_t)snprintf(name + len, sizeof(name) - len,
						":%02x", (unsigned char)*c);
		}
	}
	memcpy(name + len, ".service", sizeof(".service"));
	return name;
}

static const char *file_of(const char *directory)
{
	static char path[PATH_MAX];
	const char *name = deploy_unit_name(directory);

	CHECK(name != NULL);
	name += strlen(PREFIX);
	(void)snprintf(path, sizeof(path), DEPLOY_UNIT_DIR "/%.*s.conf",
		       (int)(strrchr(name, '.') - name), name);
	return path;
}

static void print_value(FILE *f, const char *key, const char *value)
{
	(void)fprintf(f, "%s=\"", key);
	for (const char *c = value; *c != '\0'; c++) {
		if (strchr(DEPLOY_UNIT_SPECIAL, *c) != NULL) {
			(void)fputc('\\', f);
		}
		(void)fputc(*c, f);
	}
	(void)fputs("\"\n", f);
}

int deploy_unit_start(const struct deploy_unit *unit, struct err *err)
{
	const char *file = file_of(unit->directory);
	struct text_stream stream;
	struct service service;
	FILE *f = text_open(&stream);
	int rv;

	print_value(f, "DEPLOY_SOURCE", unit->source);
	print_value(f, "DEPLOY_DIR", unit->directory);
	print_value(f, "DEPLOY_CHECK", unit->check);
	print_value(f, "DEPLOY_RELOAD", unit->reload);
	(void)fprintf(f, "DEPLOY_TIMEOUT=%" PRIu64 "ms\n", unit->timeout_ms);
	CHECK(text_close(&stream) != NULL);
	rv = file_make_directory(DEPLOY_UNIT_DIR, 0700, err);
	if (rv == 0) {
		rv = file_replace(file, stream.text, stream.len);
	}
	free(stream.text);
	if (rv != 0) {
		return file_error(err, file, rv);
	}
	service_init(&service, NULL, deploy_unit_name(unit->directory));
	if (service.unit == NULL) {
		return 0;
	}
	if (SYSTEMCTL(err, "enable", service.unit) != 0 ||
	    SYSTEMCTL(err, "restart", service.unit) != 0) {
		err->exit_status = ERR_EXIT_FAILURE;
		return -EIO;
	}
	/* systemctl does not sync the link that enables the unit. */
	(void)file_sync_parent(
		"/etc/systemd/system/multi-user.target.wants/link");
	return 1;
}

void deploy_unit_stop(const char *directory)
{
	struct service service;

	service_init(&service, NULL, deploy_unit_name(directory));
	if (service.unit != NULL) {
		(void)SYSTEMCTL(NULL, "disable", "--now", service.unit);
		(void)SYSTEMCTL(NULL, "reset-failed", service.unit);
	}
}

void deploy_unit_forget(const char *directory)
{
	if (unlink(file_of(directory)) == 0) {
		(void)file_sync_parent(file_of(directory));
	}
}

static bool read_paths(const char *file, char source[PATH_MAX],
		       char directory[PATH_MAX])
{
	char text[8 * PATH_MAX];

	return file_read_text(file, text, sizeof(text)) == 0 &&
	       sscanf(text,
		      "DEPLOY_SOURCE=\"%4095[^\"]\" DEPLOY_DIR=\"%4095[^\"]",
		      source, directory) == 2 &&
	       deploy_unit_name(directory) != NULL;
}

bool deploy_unit_source(const char *directory, char out[PATH_MAX])
{
	char unused[PATH_MAX];

	return read_paths(file_of(directory), out, unused);
}

void deploy_unit_each(const char *mount,
		      void (*visit)(const char *directory, void *ctx),
		      void *ctx)
{
	glob_t files = {.gl_pathc = 0};
	char root[PATH_MAX];

	if (realpath(mount, root) == NULL) {
		(void)snprintf(root, sizeof(root), "%s", mount);
	}
	(void)glob(DEPLOY_UNIT_DIR "/*.conf", 0, NULL, &files);
	for (size_t i = 0; root[0] != '\0' && i < files.gl_pathc; i++) {
		char source[PATH_MAX];
		char directory[PATH_MAX];

		if (read_paths(files.gl_pathv[i], source, directory) &&
		    path_is_within(source, root)) {
			visit(directory, ctx);
		}
	}
	globfree(&files);
}
