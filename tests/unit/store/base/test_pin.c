/* Tests pinned paths, and that messages show the directory's name instead. */
#include <fcntl.h>
#include <sys/mman.h>
#include <sys/stat.h>

#include "store/base/check.h"
#include "store/base/err.h"
#include "store/base/file.h"
#include "store/base/logger.h"
#include "store/base/pin.h"
#include "tests/lib/fixtures/tempdir.h"
#include "tests/lib/test.h"

enum { TEXT_BYTES = 4 * TEMPDIR_MAX };

struct fixture {
	char dir[TEMPDIR_MAX];
	struct pin *pin;
};

static int set_up(void **state)
{
	struct fixture *f = check_calloc(1, sizeof(*f));

	tempdir_create(f->dir);
	assert_int_equal(pin_open(&f->pin, f->dir), 0);
	*state = f;
	return 0;
}

static int tear_down(void **state)
{
	struct fixture *f = *state;

	pin_close(f->pin);
	tempdir_remove(f->dir);
	free(f);
	return 0;
}

#define FIXTURE struct fixture *f, set_up, tear_down

static void replace_directory(const struct fixture *f)
{
	assert_int_equal(rmdir(f->dir), 0);
	assert_int_equal(mkdir(f->dir, 0700), 0);
}

TEST(a_pinned_path_never_leads_to_a_replacement, FIXTURE)
{
	const struct file_id id = file_id_of(f->dir);

	if (access("/proc/self", F_OK) != 0) {
		SKIP_BECAUSE("/proc is not mounted");
	}
	replace_directory(f);
	assert_true(file_is_replaced(f->dir, id));
	assert_int_equal(file_id_of(f->pin->path).inode, id.inode);
}

TEST(errors_and_log_lines_have_the_name_even_after_a_deletion, FIXTURE)
{
	const struct logger logger = {.fd = memfd_create("log", 0),
				      .level = LOGGER_DEBUG};
	const char *path = f->pin->path;
	char expected[TEXT_BYTES];
	char line[TEXT_BYTES] = "";
	struct err err;

	replace_directory(f);
	(void)snprintf(expected, sizeof(expected), "%s/a: %s", f->dir, f->dir);
	err_set(&err, ERR_EXIT_FAILURE, "%s/a: %s", path, path);
	assert_string_equal(err.text, expected);
	logger_event(&logger, LOGGER_ERROR, "failed", "%s/a: %s", path, path);
	assert_true(pread(logger.fd, line, sizeof(line) - 1, 0) > 0);
	assert_non_null(strstr(line, expected));
	assert_int_equal(close(logger.fd), 0);
}

TEST(the_paths_of_other_descriptors_stay_text, FIXTURE)
{
	char text[TEXT_BYTES];
	struct err err;

	(void)snprintf(text, sizeof(text), "/proc/thread-self/fd/1 %s0",
		       f->pin->path);
	err_set(&err, ERR_EXIT_FAILURE, "%s", text);
	assert_string_equal(err.text, text);
}

TEST(a_translation_ends_with_its_buffer, FIXTURE)
{
	char *text = check_strdup(f->pin->path);
	const size_t len = strlen(text);

	pin_translate(text, len + 1);
	assert_int_equal(strlen(text), strnlen(f->dir, len));
	assert_memory_equal(text, f->dir, strlen(text));
	free(text);
}
