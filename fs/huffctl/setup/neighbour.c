/* Compares paths after resolving their links; see neighbour.h. */
#include "fs/huffctl/setup/neighbour.h"

#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "fs/config/local_node.h"
#include "fs/config/option_table.h"
#include "fs/config/parse.h"
#include "store/base/file.h"

enum { TEXT_MAX = 1024 * 1024 };

static bool names(const char *config, const char *path)
{
	static struct local_node node;
	static char text[TEXT_MAX];
	const struct options *o = &node.options;

	/*
	 * If the file is invalid, search its text for the path. Its node could
	 * otherwise lose its token.
	 */
	if (local_node_read(config, &node, NULL) != 0 &&
	    file_read_text(o->config, text, sizeof(text)) == 0 &&
	    strstr(text, path) != NULL) {
		return true;
	}
	for (size_t i = 0; i < OPTION_TABLE_LEN; i++) {
		const struct option_spec *spec = &option_table[i];

		if (spec->kind == KIND_PATH && spec->scope == SCOPE_ALL &&
		    (node.unit[0] != '\0' || options_is_set(o, spec->name)) &&
		    parse_path_is_same((const char *)o + spec->offset, path)) {
			return true;
		}
	}
	return false;
}

const char *neighbour_naming(const char *config, const char *path)
{
	static char found[PATH_MAX];
	char pattern[2 * (size_t)PATH_MAX + sizeof("/*.conf")];
	char *end = pattern;
	struct stat st;
	glob_t files;

	for (const char *c = config; c < strrchr(config, '/'); c++) {
		end = stpcpy(end, strchr("\\*?[", *c) != NULL ? "\\" : "");
		*end++ = *c;
	}
	(void)stpcpy(end, "/*.conf");
	local_node_list(&files);
	(void)glob(pattern, GLOB_APPEND, NULL, &files);
	found[0] = '\0';
	for (size_t i = 0; i < files.gl_pathc; i++) {
		const char *other = files.gl_pathv[i];

		if (stat(other, &st) == 0 && S_ISREG(st.st_mode) &&
		    !parse_path_is_same(other, config) && names(other, path)) {
			(void)snprintf(found, sizeof(found), "%s", other);
		}
	}
	globfree(&files);
	return found[0] != '\0' ? found : NULL;
}
