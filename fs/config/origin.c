/* Formats the settings and their origins; see origin.h. */
#include "fs/config/origin.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "fs/config/option_table.h"
#include "store/base/check.h"
#include "store/format/value.h"

enum { TEXT_MAX = OPTIONS_PATH_MAX + 16, ORIGIN_COLUMN = 44 };

/* Returns the origin of option `i`, as a constant or in `buf`. */
static const char *format_origin(const struct options *o, size_t i,
				 char buf[TEXT_MAX])
{
	const struct option_origin *origin = &o->origins[i];

	switch (origin->source) {
	case SOURCE_DEFAULT:
		return "default";
	case SOURCE_SERVICE:
		return "default of huffleraft.service";
	case SOURCE_ARGUMENT:
		return "argument";
	case SOURCE_FILE:
		(void)snprintf(buf, TEXT_MAX, "%s:%u", o->config, origin->line);
		break;
	case SOURCE_VARIABLE:
		option_table_variable(origin->spec, buf);
		break;
	case SOURCE_FLAG:
		(void)snprintf(buf, TEXT_MAX, "--%s", origin->spec->name);
		break;
	}
	return buf;
}

static void format_mount_options(const struct options *o, char buf[TEXT_MAX])
{
	int len = snprintf(buf, TEXT_MAX, "%s,cache=%u", o->mount_options,
			   o->cache_s);

	for (size_t i = 0;
	     i < MOUNT_LABELS && o->mount_labels[i].option != NULL; i++) {
		len += snprintf(buf + len, (size_t)(TEXT_MAX - len),
				",%s=\"%s\"", o->mount_labels[i].option,
				o->mount_labels[i].context);
	}
}

/* Returns the value in effect, which may be in `buf`, or "" if there is none.
 */
static const char *format_value(const struct options *o,
				const struct option_spec *spec,
				char buf[TEXT_MAX])
{
	const void *field = (const char *)o + spec->offset;

	switch (spec->kind) {
	case KIND_PATH:
	case KIND_NAME:
	case KIND_ADDRESS:
	case KIND_ADDRESSES:
		return field;
	case KIND_SWITCH:
		return *(const bool *)field ? "true" : "false";
	case KIND_LEVEL:
		return logger_level_name(o->log_level);
	case KIND_MODE:
		return setting_specs[spec->setting]
			.words[settings_get(&o->modes, spec->setting, 0)];
	case KIND_TIMER:
	case KIND_DURATION:
		format_duration(*(const unsigned *)field, buf, TEXT_MAX);
		break;
	case KIND_PERIOD:
		format_duration(*(const uint64_t *)field, buf, TEXT_MAX);
		break;
	case KIND_SIZE:
		if (*(const uint64_t *)field < spec->min) {
			return OPTION_AUTO;
		}
		format_size(*(const uint64_t *)field, buf, TEXT_MAX);
		break;
	case KIND_COUNT:
		(void)snprintf(buf, TEXT_MAX, "%" PRIu64,
			       *(const uint64_t *)field);
		break;
	case KIND_MOUNT:
		format_mount_options(o, buf);
		break;
	}
	return buf;
}

void origin_print_settings(const struct options *o)
{
	char buf[TEXT_MAX];

	for (size_t i = 0; i < OPTION_TABLE_LEN; i++) {
		const struct option_spec *spec = &option_table[i];
		int len;

		if (spec->scope == SCOPE_COMMAND_LINE) {
			continue;
		}
		len = printf("%s = %s", spec->name, format_value(o, spec, buf));
		printf("%*s  # %s\n",
		       len < ORIGIN_COLUMN ? ORIGIN_COLUMN - len : 0, "",
		       format_origin(o, i, buf));
	}
}

static bool is_in_word(char c)
{
	return c != '\0' &&
	       (isalnum((unsigned char)c) || strchr("-_./", c) != NULL);
}

static bool has_word(const char *text, const char *word)
{
	const size_t len = strlen(word);

	for (const char *at = text; len > 0 && (at = strstr(at, word)) != NULL;
	     at++) {
		if ((at == text || !is_in_word(at[-1])) &&
		    !is_in_word(at[len])) {
			return true;
		}
	}
	return false;
}

static bool mentions(const char *text, const struct options *o,
		     const struct option_spec *spec)
{
	const char *field = (const char *)o + spec->offset;
	char flag[OPTION_NAME_MAX + 2];

	if (spec->kind == KIND_MOUNT) {
		return has_word(text, "-o");
	}
	(void)snprintf(flag, sizeof(flag), "--%s", spec->name);
	return has_word(text, field == o->mountpoint ? "mount point" : flag) ||
	       ((spec->kind == KIND_PATH || spec->kind == KIND_ADDRESS) &&
		has_word(text, field));
}

void origin_explain(const struct options *o, struct err *err)
{
	const struct err original = *err;
	const char *separator = " (";
	char buf[TEXT_MAX];

	for (size_t i = 0; i < OPTION_TABLE_LEN; i++) {
		const enum option_source source = o->origins[i].source;

		if ((source == SOURCE_FILE || source == SOURCE_VARIABLE) &&
		    option_table[i].scope == SCOPE_ALL &&
		    mentions(original.text, o, &option_table[i])) {
			err_append(err, "%s%s is set by %s", separator,
				   option_table[i].name,
				   format_origin(o, i, buf));
			separator = ", ";
		}
	}
	if (separator[0] == ',') {
		err_append(err, ")");
	} else if (o->config[0] != '\0' &&
		   strcmp(o->config, "/dev/null") != 0) {
		err_append(err, " (options were also read from %s)", o->config);
	}
}
