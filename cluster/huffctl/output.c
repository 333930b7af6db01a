/* Prints huffctl's errors, and keeps foreign text from driving a terminal. */
#include "cluster/huffctl/output.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <jansson.h>

void output_sanitise(char *text)
{
	json_t *valid = json_string(text); /* NULL unless it is UTF-8. */

	for (unsigned char *c = (unsigned char *)text; *c != '\0'; c++) {
		if (*c < ' ' || *c == 0x7f || (*c > 0x7f && valid == NULL)) {
			*c = '?';
		} else if (c[0] == 0xc2 && c[1] < 0xa0) {
			/* The C1 control characters, U+0080 to U+009F. */
			c[0] = c[1] = '?';
		}
	}
	json_decref(valid);
}

int output_error(const struct err *err)
{
	return output_fail(err->exit_status, "%s", err->text);
}

int output_fail(enum err_exit status, const char *format, ...)
{
	char text[2 * ERR_TEXT_MAX];
	va_list ap;

	va_start(ap, format);
	(void)vsnprintf(text, sizeof(text), format, ap);
	va_end(ap);
	output_sanitise(text);
	(void)fprintf(stderr, "huffctl: %s\n", text);
	return (int)status;
}

int output_flush(int status)
{
	if (fflush(stdout) == 0 && !ferror(stdout)) {
		return status;
	}
	return output_fail(ERR_EXIT_FAILURE, "standard output: %s",
			   strerror(errno));
}
