/*
 * Lets the shared library contain libraft, whose exact version it depends on.
 *
 * Debian compiles libraft.a for executables. Such code also works in a shared
 * library, except that it reaches variables by a fixed offset, which is
 * impossible for those of the C library. libraft uses two of them. The linker's
 * --wrap redirects them to the local copies here.
 */
#include <stdio.h>

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl*,readability-*-naming) */
extern FILE *__real_stderr;
extern char *__real___progname;

FILE *__wrap_stderr;
char *__wrap___progname;
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl*,readability-*-naming) */

static void __attribute__((constructor)) copy_variables(void)
{
	__wrap_stderr = __real_stderr;
	__wrap___progname = __real___progname;
}
