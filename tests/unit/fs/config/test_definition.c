/*
 * fs/definition: every line of the table of options is one that its own rules
 * accept, and can be read in --help. (What comes of all sources together is in
 * test_options.c.)
 */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "fs/config/definition.h"

enum { WIDTH_MAX = 79, TEXT_MAX = 4096 };

static struct options options;
static struct err err;

static int set(const struct definition *d, const char *value)
{
	memset(&err, 0, sizeof(err));
	return definition_set(d, value, "--here", &options, &err);
}

static bool is_number(const struct definition *d)
{
	return d->kind == KIND_TIMER || d->kind == KIND_DURATION ||
	       d->kind == KIND_SIZE;
}

static uint64_t field_of(const struct definition *d)
{
	const char *field = (const char *)&options + d->field;
	unsigned number;
	uint64_t size;

	if (d->kind == KIND_SIZE) {
		memcpy(&size, field, sizeof(size));
		return size;
	}
	memcpy(&number, field, sizeof(number));
	return number;
}

static void names_and_letters_are_of_one_option_each(void **state)
{
	size_t i;
	size_t j;

	(void)state;
	for (i = 0; i < DEFINITIONS_LEN; i++) {
		const struct definition *d = &definitions[i];

		assert_true(strlen(d->name) < DEFINITION_NAME_MAX);
		assert_ptr_equal(definition_find(d->name), d);
		for (j = 0; j < i; j++) {
			assert_true(d->letter == '\0' ||
				    definitions[j].letter != d->letter);
		}
	}
	assert_null(definition_find("data"));
	assert_null(definition_find("data-dir2"));
	assert_null(definition_find(""));
}

static void a_default_is_a_value_that_may_be_given(void **state)
{
	(void)state;
	for (size_t i = 0; i < DEFINITIONS_LEN; i++) {
		const struct definition *d = &definitions[i];

		if (d->initial != NULL && set(d, d->initial) != 0) {
			fail_msg("%s: %s", d->name, err.text);
		}
		/* A switch needs no word, all others one. */
		assert_int_equal(d->argument == NULL, d->kind == KIND_SWITCH);
	}
}

static void give_number(const struct definition *d, uint64_t number, int rv)
{
	char text[32];

	(void)snprintf(text, sizeof(text), "%llu%s", (unsigned long long)number,
		       d->kind == KIND_SIZE ? "" : "ms");
	if (set(d, text) != rv) {
		fail_msg("%s = %s", d->name, text);
	}
	if (rv == 0) {
		assert_true(field_of(d) == number);
	} else {
		assert_non_null(strstr(err.text, d->range));
		assert_non_null(strstr(err.text, text));
	}
}

static void numbers_have_a_smallest_and_a_largest(void **state)
{
	(void)state;
	for (size_t i = 0; i < DEFINITIONS_LEN; i++) {
		const struct definition *d = &definitions[i];

		if (!is_number(d)) {
			continue;
		}
		assert_non_null(d->range);
		give_number(d, d->min, 0);
		give_number(d, d->max, 0);
		give_number(d, d->max + 1, -EINVAL);
		assert_true(field_of(d) == d->max); /* It is untouched. */
		if (d->min > 0) {
			give_number(d, d->min - 1, -EINVAL);
		}
	}
}

static void what_is_wrong_is_said_with_where_it_stood(void **state)
{
	(void)state;
	for (size_t i = 0; i < DEFINITIONS_LEN; i++) {
		const struct definition *d = &definitions[i];

		assert_int_equal(set(d, ""), -EINVAL);
		assert_string_equal(err.text, "--here: the value is empty");
		assert_int_equal(err.exit_status, ERR_EXIT_USAGE);
		if (d->kind == KIND_MOUNT || d->kind == KIND_PATH) {
			continue;
		}
		assert_int_equal(set(d, "no such/value"), -EINVAL);
		assert_non_null(strstr(err.text, "--here: 'no such/value' is "
						 "not "));
		assert_int_equal(err.exit_status, ERR_EXIT_USAGE);
	}
}

static void a_value_may_be_too_long(void **state)
{
	static char text[2 * OPTIONS_PATH_MAX];

	(void)state;
	memset(text, 'a', sizeof(text) - 1);
	text[0] = '/';
	assert_int_equal(set(definition_find("data-dir"), text), -EINVAL);
	assert_int_equal(set(definition_find("name"), text + 1), -EINVAL);
	assert_string_equal(err.text, "--here: the value is too long");
}

/* What definition_print() writes on stdout. */
static void print(const struct definition *d, char text[TEXT_MAX])
{
	FILE *file = tmpfile();
	int before = dup(STDOUT_FILENO);
	size_t n;

	assert_non_null(file);
	assert_true(before >= 0);
	(void)fflush(stdout);
	assert_true(dup2(fileno(file), STDOUT_FILENO) >= 0);
	definition_print(d);
	(void)fflush(stdout);
	assert_true(dup2(before, STDOUT_FILENO) >= 0);
	(void)close(before);
	rewind(file);
	n = fread(text, 1, TEXT_MAX - 1, file);
	text[n] = '\0';
	(void)fclose(file);
}

static void help_fits_a_terminal(void **state)
{
	char text[TEXT_MAX];
	char wanted[128];

	(void)state;
	for (size_t i = 0; i < DEFINITIONS_LEN; i++) {
		const struct definition *d = &definitions[i];
		const char *line = text;

		print(d, text);
		(void)snprintf(wanted, sizeof(wanted), "--%s%s%s", d->name,
			       d->argument == NULL ? "" : " ",
			       d->argument == NULL ? "" : d->argument);
		assert_non_null(strstr(text, wanted));
		if (d->letter != '\0') {
			(void)snprintf(wanted, sizeof(wanted), "  -%c, --",
				       d->letter);
			assert_int_equal(strncmp(text, wanted, strlen(wanted)),
					 0);
		}
		if (d->initial != NULL) {
			assert_non_null(strstr(text, d->initial));
		}
		while (*line != '\0') {
			size_t len = strcspn(line, "\n");

			assert_in_range(len, 1, WIDTH_MAX);
			assert_int_equal(line[len], '\n');
			line += len + 1;
		}
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(names_and_letters_are_of_one_option_each),
		cmocka_unit_test(a_default_is_a_value_that_may_be_given),
		cmocka_unit_test(numbers_have_a_smallest_and_a_largest),
		cmocka_unit_test(what_is_wrong_is_said_with_where_it_stood),
		cmocka_unit_test(a_value_may_be_too_long),
		cmocka_unit_test(help_fits_a_terminal),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
