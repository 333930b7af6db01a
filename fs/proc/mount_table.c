/* Parses the format that proc_pid_mountinfo(5) describes. */
#include "fs/proc/mount_table.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/sysmacros.h>

#include "store/base/check.h"

/* Decodes the octal escapes of a path in place. */
static char *unescape(char *path)
{
	const char *in = path;
	char *out = path;

	while (*in != '\0') {
		if (in[0] == '\\' && strspn(in + 1, "01234567") >= 3) {
			*out++ = (char)((in[1] - '0') * 64 + (in[2] - '0') * 8 +
					(in[3] - '0'));
			in += 4;
		} else {
			*out++ = *in++;
		}
	}
	*out = '\0';
	return path;
}

/* Splits off the next field. A missing one is empty. */
static char *next_field(char **line)
{
	size_t len = strcspn(*line, " ");
	char *field = *line;

	*line += len + (field[len] == ' ');
	field[len] = '\0';
	return field;
}

static struct mount_row parse_row(char *line)
{
	struct mount_row row = {.owner = (uid_t)-1};
	unsigned major;
	char *field;

	row.id = strtoul(next_field(&line), NULL, 10);
	row.parent_id = strtoul(next_field(&line), NULL, 10);
	major = (unsigned)strtoul(next_field(&line), &field, 10);
	field += *field == ':';
	row.device = makedev(major, (unsigned)strtoul(field, NULL, 10));
	(void)next_field(&line); /* The root within the file system. */
	row.point = unescape(next_field(&line));
	row.options = next_field(&line);
	do {
		field = next_field(&line);
		row.is_shared |=
			strncmp(field, "shared:", strlen("shared:")) == 0;
		row.is_slave |=
			strncmp(field, "master:", strlen("master:")) == 0;
	} while (*field != '\0' && strcmp(field, "-") != 0);
	row.is_huffleraft = strcmp(next_field(&line), "fuse.huffleraft") == 0;
	(void)next_field(&line); /* The source, which any user can choose. */
	field = strstr(line, ",user_id=");
	if (field != NULL) {
		row.owner =
			(uid_t)strtoul(field + strlen(",user_id="), NULL, 10);
	}
	return row;
}

int mount_table_read(struct mount_table *out)
{
	return mount_table_read_file(MOUNT_TABLE_PATH, out);
}

int mount_table_read_file(const char *path, struct mount_table *out)
{
	FILE *file = fopen(path, "re");
	size_t text_size = 0;
	size_t rows_size = 0;
	char *rest = NULL;
	int rv;

	*out = (struct mount_table){0};
	if (file == NULL) {
		return -errno;
	}
	/* The file has no NUL, so this reads all of it. */
	if (getdelim(&out->text, &text_size, '\0', file) > 0 && feof(file)) {
		rest = out->text;
	}
	rv = feof(file) ? 0 : -errno;
	(void)fclose(file); /* Nothing was written. */
	while (rest != NULL && *rest != '\0') {
		check_grow((void **)&out->rows, out->n, &rows_size,
			   sizeof(*out->rows));
		out->rows[out->n++] = parse_row(strsep(&rest, "\n"));
	}
	return rv;
}

const struct mount_row *mount_table_find(const struct mount_table *table,
					 uint64_t id)
{
	for (size_t i = 0; i < table->n; i++) {
		if (table->rows[i].id == id) {
			return &table->rows[i];
		}
	}
	return NULL;
}

bool mount_table_has_child(const struct mount_table *table, uint64_t id)
{
	for (size_t i = 0; i < table->n; i++) {
		if (table->rows[i].parent_id == id) {
			return true;
		}
	}
	return false;
}

void mount_table_free(struct mount_table *table)
{
	free(table->rows);
	free(table->text);
}
