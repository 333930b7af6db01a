/* Creates, finds again and removes a node's files; see layout.h. */
#include "fs/huffctl/setup/layout.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cluster/disk/datadir.h"
#include "fs/huffctl/online/mount.h"
#include "store/base/check.h"
#include "store/base/file.h"

enum { CONFIG_MAX = 64 * 1024, SUFFIX_MAX = 16 };

/* ---- Choosing the paths ------------------------------------------------ */

/* A configuration file would give such a path another meaning. */
static bool is_plain(const char *path)
{
	for (const char *c = path; *c != '\0'; c++) {
		if ((unsigned char)*c < ' ' ||
		    strchr("#;$\"'\x7f", *c) != NULL) {
			return false;
		}
	}
	return path[0] != '\0' && path[strlen(path) - 1] != ' ';
}

/* Leaves `out` unchanged if `given` is NULL. */
static int set_path(char out[PATH_MAX], const char *option, const char *given,
		    struct err *err)
{
	char cwd[PATH_MAX] = "";

	if (given == NULL) {
		return 0;
	}
	if (given[0] == '\0' ||
	    (given[0] != '/' && getcwd(cwd, sizeof(cwd)) == NULL) ||
	    snprintf(out, PATH_MAX, "%s%s%s", cwd, cwd[0] == '\0' ? "" : "/",
		     given) >= PATH_MAX - SUFFIX_MAX ||
	    !is_plain(out)) {
		return FAIL_WITH(
			-EINVAL, err, ERR_EXIT_USAGE,
			"%s: '%s' is empty or too long, or its absolute path has "
			"a quote, '#', ';', '$' or a control character",
			option, given);
	}
	for (size_t len = strlen(out); len > 1 && out[len - 1] == '/'; len--) {
		out[len - 1] = '\0';
	}
	return 0;
}

static void set_beside(char out[PATH_MAX], const char *config,
		       const char *suffix)
{
	const char *dot = strrchr(config, '.');
	const size_t len = dot != NULL && strcmp(dot, ".conf") == 0
				   ? (size_t)(dot - config)
				   : strlen(config);

	memcpy(mempcpy(out, config, len), suffix, strlen(suffix) + 1);
}

int layout_init(struct layout *out, const struct arguments *args,
		struct err *err)
{
	int rv;

	*out = (struct layout){
		.config = "/etc/huffleraft/huffleraft.conf",
		.token = "/etc/huffleraft/token",
		.next_token = "/etc/huffleraft/token.next",
		.data_dir = "/var/lib/huffleraft/default",
		.mount = "/mnt/kv",
		.is_learner = args->learner,
	};
	rv = set_path(out->config, "--config", args->config, err);
	if (rv == 0 && args->config != NULL) {
		set_beside(out->token, out->config, ".token");
		set_beside(out->next_token, out->config, ".token.next");
		set_beside(out->log, out->config, ".log");
		set_beside(out->data_dir, out->config, ".data");
		set_beside(out->mount, out->config, ".mount");
	}
	if (rv == 0) {
		rv = set_path(out->data_dir, "--data-dir", args->data_dir, err);
	}
	if (rv == 0) {
		rv = set_path(out->mount, "--mount", args->mount, err);
	}
	if (args->witness) {
		out->mount[0] = '\0';
	}
	return rv;
}

static bool exists(const char *path)
{
	struct stat st;

	return lstat(path, &st) == 0;
}

bool layout_exists(const struct layout *layout)
{
	return exists(layout->config);
}

bool layout_has_cluster(const struct layout *layout)
{
	struct datadir datadir;

	return datadir_peek(&datadir, layout->data_dir, NULL) == 0 &&
	       datadir.cluster_id != 0;
}

/* ---- An existing configuration ----------------------------------------- */

/*
 * Reads a setting in the form that write_config() gives it; a missing one is
 * empty. Returns false if it differs from a value that `is_given`.
 */
static bool load_setting(const char *text, const char *key, bool is_given,
			 char *value, size_t size)
{
	char start[32];
	const int len = snprintf(start, sizeof(start), "\n%s = ", key);
	const char *at = strstr(text, start);
	char found[PATH_MAX] = "";

	if (at != NULL) {
		(void)snprintf(found, size, "%.*s",
			       (int)strcspn(at + len, "\r\n"), at + len);
	}
	if (is_given && strcmp(found, value) != 0) {
		return false;
	}
	memcpy(value, found, size);
	return true;
}

static bool has_token(const char *path, const struct token *token)
{
	struct token stored;

	return token_read(path, &stored, NULL) == 0 &&
	       stored.len == token->len &&
	       memcmp(stored.bytes, token->bytes, token->len) == 0;
}

/* Returns what is wrong with the configuration `text`, or NULL. */
static const char *load_settings(struct layout *l, const char *text,
				 const struct arguments *args,
				 const struct token *token)
{
	char learner[8] = "true";

	(void)load_setting(text, "cluster-token-file", false, l->token,
			   PATH_MAX);
	(void)load_setting(text, "metrics-listen", false, l->http, ADDRESS_MAX);
	(void)load_setting(text, "join", false, l->join, sizeof(l->join));
	if (!has_token(l->token, token)) {
		return "has another token than the invitation";
	}
	if (!load_setting(text, "mountpoint",
			  args->mount != NULL || args->witness, l->mount,
			  PATH_MAX) ||
	    !load_setting(text, "data-dir", args->data_dir != NULL, l->data_dir,
			  PATH_MAX) ||
	    !load_setting(text, "listen", args->listen != NULL, l->listen,
			  ADDRESS_MAX) ||
	    !load_setting(text, "learner", args->learner, learner,
			  sizeof(learner))) {
		return "has other settings than this command's options";
	}
	if (l->data_dir[0] != '/' || l->join[0] == '\0' ||
	    strstr(text, "\nbootstrap") != NULL ||
	    (l->mount[0] != '/' && strstr(text, "\nwitness = true") == NULL)) {
		return "was not written by huffctl";
	}
	return NULL;
}

int layout_load(struct layout *layout, const struct arguments *args,
		const struct token *token, struct err *err)
{
	char *text = check_malloc(CONFIG_MAX);
	const char *problem = "cannot be read";

	if (args->listen != NULL) {
		(void)address_complete(args->listen, ADDRESS_DEFAULT_PORT,
				       layout->listen);
	}
	if (file_read_text(layout->config, text, CONFIG_MAX) == 0) {
		problem = load_settings(layout, text, args, token);
	}
	free(text);
	if (problem == NULL) {
		return 0;
	}
	return FAIL_WITH(
		-EEXIST, err, ERR_EXIT_USAGE,
		"%s exists and %s; nothing was changed. For another node, give "
		"--config",
		layout->config, problem);
}

/* ---- Creating ---------------------------------------------------------- */

static int fail(const char *path, int rv, struct err *err)
{
	if (rv == -EEXIST || rv == -ENOTEMPTY) {
		err_set(err, ERR_EXIT_USAGE, "%s %s; nothing was changed", path,
			rv == -EEXIST ? "exists" : "is not empty");
	} else if (rv == -EACCES && geteuid() != 0) {
		err_set(err, ERR_EXIT_DENIED,
			"%s: %s; run this as root, or give --config with a "
			"file in a directory of your own",
			path, strerror(-rv));
	} else {
		err_set(err, ERR_EXIT_FAILURE, "%s: %s", path, strerror(-rv));
	}
	return rv;
}

/* Returns 0 if the directory is empty or missing, or a negative errno. */
static int check_empty(const char *path)
{
	DIR *dir = opendir(path);
	const struct dirent *entry;
	int rv = 0;

	if (dir == NULL) {
		return errno == ENOENT ? 0 : -errno;
	}
	while (rv == 0 && (entry = readdir(dir)) != NULL) {
		if (strcmp(entry->d_name, ".") != 0 &&
		    strcmp(entry->d_name, "..") != 0 &&
		    strcmp(entry->d_name, "lost+found") != 0) {
			rv = -ENOTEMPTY;
		}
	}
	(void)closedir(dir);
	return rv;
}

static int check_unused(const struct layout *l, struct err *err)
{
	char mount[PATH_MAX];
	int rv = check_empty(l->data_dir);

	if (rv != 0) {
		return fail(l->data_dir, rv, err);
	}
	/* The daemon would accept the token in it. */
	if (exists(l->next_token)) {
		return fail(l->next_token, -EEXIST, err);
	}
	if (l->mount[0] == '\0') {
		return 0;
	}
	rv = mount_find(l->mount, mount, err);
	if (rv == 0) {
		return FAIL_WITH(-EBUSY, err, ERR_EXIT_IN_USE,
				 "a node is mounted on %s; nothing was changed",
				 l->mount);
	}
	if (rv != -ENODEV) {
		return rv;
	}
	rv = check_empty(l->mount);
	return rv == 0 ? 0 : fail(l->mount, rv, err);
}

static void record(struct layout *l, const char *path, size_t len)
{
	if (l->created_n < LAYOUT_CREATED_MAX) {
		l->created[l->created_n++] =
			(struct layout_created){path, (int)len};
	}
}

/* Creates the parents of `path`, and that itself unless `mode` is 0. */
static int make_directories(struct layout *l, const char *path, mode_t mode,
			    struct err *err)
{
	char part[PATH_MAX];

	for (size_t len = 0; path[len] != '\0';) {
		int rv;

		len += 1 + strcspn(path + len + 1, "/");
		(void)snprintf(part, sizeof(part), "%.*s", (int)len, path);
		if (exists(part) || (path[len] == '\0' && mode == 0)) {
			continue;
		}
		if (mkdir(part, path[len] == '\0' ? mode : 0755) != 0) {
			return fail(part, -errno, err);
		}
		record(l, path, len);
		rv = file_sync_parent(part);
		if (rv != 0) {
			return fail(part, rv, err);
		}
	}
	return 0;
}

static int create_file(struct layout *l, const char *path, mode_t mode,
		       const void *data, size_t len, struct err *err)
{
	const int fd =
		open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode);
	int rv;

	if (fd < 0) {
		return fail(path, -errno, err);
	}
	record(l, path, strlen(path));
	rv = file_write(fd, data, len, 0);
	if (rv == 0) {
		rv = fsync(fd) == 0 ? file_sync_parent(path) : -errno;
	}
	(void)close(fd);
	return rv == 0 ? 0 : fail(path, rv, err);
}

static int write_token(struct layout *l, const struct token *token,
		       struct err *err)
{
	uint8_t line[TOKEN_MAX + 1];

	if (has_token(l->token, token)) {
		return 0;
	}
	memcpy(line, token->bytes, token->len);
	line[token->len] = '\n';
	return create_file(l, l->token, 0600, line, token->len + 1, err);
}

static void put_setting(FILE *f, const char *key, const char *value)
{
	if (value[0] != '\0') {
		(void)fprintf(f, "%s = %s\n", key, value);
	}
}

static int write_config(struct layout *l, struct err *err)
{
	char *text = NULL;
	size_t len = 0;
	FILE *f = open_memstream(&text, &len);
	int rv;

	CHECK(f != NULL);
	(void)fputs("# The settings are described in huffleraft(8). After an "
		    "edit, run\n# huffleraft --check-config, and restart the "
		    "daemon.\n",
		    f);
	put_setting(f, "mountpoint", l->mount);
	put_setting(f, "witness", l->mount[0] == '\0' ? "true" : "");
	put_setting(f, "learner", l->is_learner ? "true" : "");
	put_setting(f, "data-dir", l->data_dir);
	put_setting(f, "log-file", l->log);
	put_setting(f, "listen", l->listen);
	put_setting(f, "metrics-listen", l->http);
	(void)fputs("\n# Members of the cluster. If this node loses its data, "
		    "it waits for them\n# instead of showing an empty tree.\n",
		    f);
	put_setting(f, "join", l->join);
	(void)fputs("\n# The second file exists only while you rotate the "
		    "token.\n",
		    f);
	put_setting(f, "cluster-token-file", l->token);
	put_setting(f, "accepted-token-file", l->next_token);
	CHECK(fclose(f) == 0);
	rv = create_file(l, l->config, 0644, text, len, err);
	free(text);
	return rv;
}

static void remove_created(struct layout *l)
{
	char path[PATH_MAX];

	while (l->created_n > 0) {
		const struct layout_created *c = &l->created[--l->created_n];

		(void)snprintf(path, sizeof(path), "%.*s", c->len, c->path);
		(void)remove(path);
	}
}

int layout_create(struct layout *l, const struct invitation *invitation,
		  struct err *err)
{
	int rv = check_unused(l, err);

	if (rv == 0) {
		rv = make_directories(l, l->config, 0, err);
	}
	if (rv == 0) {
		rv = make_directories(l, l->data_dir, 0700, err);
	}
	if (rv == 0) {
		rv = make_directories(l, l->mount, 0755, err);
	}
	if (rv == 0) {
		rv = write_token(l, &invitation->token, err);
	}
	if (rv == 0 && l->log[0] != '\0' && !exists(l->log)) {
		rv = create_file(l, l->log, 0600, "", 0, err);
	}
	if (rv == 0) {
		invitation_list(invitation, l->join);
		rv = write_config(l, err);
	}
	/* A command that ran at the same time and won may use these files. */
	if (rv != 0 && (rv != -EEXIST || !layout_exists(l))) {
		remove_created(l);
	}
	return rv;
}

/* ---- Removing ---------------------------------------------------------- */

static bool empty_data_dir(const struct layout *l, bool spare_member)
{
	char lock[PATH_MAX + SUFFIX_MAX];
	struct datadir datadir;
	bool is_spared;
	int rv;

	if (check_empty(l->data_dir) != -ENOTEMPTY) {
		return true;
	}
	rv = datadir_open(&datadir, l->data_dir, NULL);
	if (rv == -ENOSPC && !layout_has_cluster(l)) {
		/* There was no room for the identity, so this is all. */
		(void)snprintf(lock, sizeof(lock), "%s/LOCK", l->data_dir);
		return unlink(lock) == 0;
	}
	if (rv != 0) {
		return rv == -ENOTEMPTY; /* The daemon has refused it too. */
	}
	/* A node saves the cluster's ID before it can be added. */
	is_spared = spare_member && datadir.cluster_id != 0;
	if (!is_spared) {
		datadir_abandon(&datadir);
	}
	datadir_close(&datadir);
	return !is_spared;
}

bool layout_remove(struct layout *layout, bool spare_member)
{
	if (!empty_data_dir(layout, spare_member)) {
		return false;
	}
	remove_created(layout);
	return true;
}
