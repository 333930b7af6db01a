/*
 * Many of the planner's questions about a file, such as whether it expires,
 * return only yes or no. If the system call behind one fails, the answer is a
 * guess. This module keeps the failure, and the process must call probe_error()
 * before it uses any answer. Only huffctl's child processes ask such questions.
 */
#pragma once

/*
 * Notes that a call on `path` has failed with this errno. Ignores an errno that
 * is itself an answer: the file is absent, of another type, not kept or not
 * readable.
 */
void probe_note_error(const char *path, int error);

/* Returns the first noted error as a negative errno, or 0. */
int probe_error(void);

/* Returns the path of that error. */
const char *probe_error_path(void);
