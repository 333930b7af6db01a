/*
 * Checks every row of the option table: its name is unique, its default is
 * valid, its range is enforced, and its --help entry fits a terminal.
 * test_options.c covers the combination of options.
 */
#include "fs/config/option_table.h"
#include "tests/lib/test.h"

enum { WIDTH_MAX = 79, TEXT_MAX = 4096 };

static struct options options;
static struct err err;

static int set(const struct option_spec *spec, const char *value)
{
	memset(&err, 0, sizeof(err));
	return option_table_set(spec, value, "--here", &options, &err);
}

static bool is_number(const struct option_spec *spec)
{
	return spec->kind == KIND_TIMER || spec->kind == KIND_DURATION ||
	       spec->kind == KIND_SIZE;
}

static uint64_t field_of(const struct option_spec *spec)
{
	const char *field = (const char *)&options + spec->offset;
	unsigned number;
	uint64_t size;

	if (spec->kind == KIND_SIZE) {
		memcpy(&size, field, sizeof(size));
		return size;
	}
	memcpy(&number, field, sizeof(number));
	return number;
}

TEST(names_and_letters_are_unique)
{
	size_t i;
	size_t j;

	for (i = 0; i < OPTION_TABLE_LEN; i++) {
		const struct option_spec *spec = &option_table[i];

		assert_true(strlen(spec->name) < OPTION_NAME_MAX);
		assert_ptr_equal(option_table_find(spec->name), spec);
		for (j = 0; j < i; j++) {
			assert_true(spec->letter == '\0' ||
				    option_table[j].letter != spec->letter);
		}
	}
	assert_null(option_table_find("data"));
	assert_null(option_table_find("data-dir2"));
	assert_null(option_table_find(""));
}

TEST(defaults_are_valid)
{
	for (size_t i = 0; i < OPTION_TABLE_LEN; i++) {
		const struct option_spec *spec = &option_table[i];

		if (spec->default_value != NULL &&
		    set(spec, spec->default_value) != 0) {
			fail_msg("%s: %s", spec->name, err.text);
		}
		/* Only switches take no argument. */
		assert_int_equal(spec->argument == NULL,
				 spec->kind == KIND_SWITCH);
	}
}

static void check_number(const struct option_spec *spec, uint64_t number,
			 int rv)
{
	char text[32];

	(void)snprintf(text, sizeof(text), "%llu%s", (unsigned long long)number,
		       spec->kind == KIND_SIZE ? "" : "ms");
	if (set(spec, text) != rv) {
		fail_msg("%s = %s", spec->name, text);
	}
	if (rv == 0) {
		assert_true(field_of(spec) == number);
	} else {
		assert_non_null(strstr(err.text, spec->range));
		assert_non_null(strstr(err.text, text));
	}
}

TEST(ranges_are_enforced)
{
	for (size_t i = 0; i < OPTION_TABLE_LEN; i++) {
		const struct option_spec *spec = &option_table[i];

		if (!is_number(spec)) {
			continue;
		}
		assert_non_null(spec->range);
		check_number(spec, spec->min, 0);
		check_number(spec, spec->max, 0);
		check_number(spec, spec->max + 1, -EINVAL);
		/* The field is unchanged. */
		assert_true(field_of(spec) == spec->max);
		if (spec->min > 0) {
			check_number(spec, spec->min - 1, -EINVAL);
		}
	}
}

TEST(errors_name_their_origin)
{
	for (size_t i = 0; i < OPTION_TABLE_LEN; i++) {
		const struct option_spec *spec = &option_table[i];

		assert_int_equal(set(spec, ""), -EINVAL);
		assert_string_equal(err.text, "--here: the value is empty");
		assert_int_equal(err.exit_status, ERR_EXIT_USAGE);
		if (spec->kind == KIND_MOUNT || spec->kind == KIND_PATH) {
			continue;
		}
		assert_int_equal(set(spec, "no such/value"), -EINVAL);
		assert_non_null(strstr(err.text, "--here: 'no such/value' is "
						 "not "));
		assert_int_equal(err.exit_status, ERR_EXIT_USAGE);
	}
}

TEST(overlong_values_are_rejected)
{
	static char text[2 * OPTIONS_PATH_MAX];

	memset(text, 'a', sizeof(text) - 1);
	text[0] = '/';
	assert_int_equal(set(option_table_find("data-dir"), text), -EINVAL);
	assert_int_equal(set(option_table_find("name"), text + 1), -EINVAL);
	assert_string_equal(err.text, "--here: the value is too long");
}

/* Captures the output of option_table_print(). */
static void print(const struct option_spec *spec, char text[TEXT_MAX])
{
	FILE *file = tmpfile();
	int before = dup(STDOUT_FILENO);
	size_t n;

	assert_non_null(file);
	assert_true(before >= 0);
	(void)fflush(stdout);
	assert_true(dup2(fileno(file), STDOUT_FILENO) >= 0);
	option_table_print(spec);
	(void)fflush(stdout);
	assert_true(dup2(before, STDOUT_FILENO) >= 0);
	(void)close(before);
	rewind(file);
	n = fread(text, 1, TEXT_MAX - 1, file);
	text[n] = '\0';
	(void)fclose(file);
}

TEST(help_fits_a_terminal)
{
	char text[TEXT_MAX];
	char wanted[128];

	for (size_t i = 0; i < OPTION_TABLE_LEN; i++) {
		const struct option_spec *spec = &option_table[i];
		const char *line = text;

		print(spec, text);
		(void)snprintf(wanted, sizeof(wanted), "--%s%s%s", spec->name,
			       spec->argument == NULL ? "" : " ",
			       spec->argument == NULL ? "" : spec->argument);
		assert_non_null(strstr(text, wanted));
		if (spec->letter != '\0') {
			(void)snprintf(wanted, sizeof(wanted), "  -%c, --",
				       spec->letter);
			assert_int_equal(strncmp(text, wanted, strlen(wanted)),
					 0);
		}
		if (spec->default_value != NULL) {
			assert_non_null(strstr(text, spec->default_value));
		}
		while (*line != '\0') {
			size_t len = strcspn(line, "\n");

			assert_in_range(len, 1, WIDTH_MAX);
			assert_int_equal(line[len], '\n');
			line += len + 1;
		}
	}
}

TEST(a_stored_setting_has_the_range_of_its_option)
{
	for (unsigned i = 0; i < SETTING_LIMITS; i++) {
		const struct option_spec *spec =
			option_table_find(setting_specs[i].option);

		assert_true(setting_is_valid(i, spec->min));
		assert_true(setting_is_valid(i, spec->max));
		assert_false(setting_is_valid(i, spec->max + 1));
		assert_false(spec->min > 0 &&
			     setting_is_valid(i, spec->min - 1));
	}
}
