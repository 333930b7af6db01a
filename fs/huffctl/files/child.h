/* Runs the COMMAND of huffctl watch. */
#pragma once

/*
 * Runs the program without a shell, in `directory` unless that is NULL, and
 * waits for it. Prints a message if it fails. Returns 0 if it succeeded, 1 if
 * it failed, or a negative errno if it did not start.
 *
 * SIGINT, SIGTERM and SIGHUP are passed on to the program, and end huffctl when
 * the program has ended. A second one ends huffctl at once.
 */
int child_run(char *const *argv, const char *directory);
