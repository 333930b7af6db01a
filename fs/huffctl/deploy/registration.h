/*
 * A deployment's registration in the mount (reports.h): a JSON object with
 * "directory" and "source", its member's "name", and the other arguments of
 * deploy add. An older huffctl wrote only the first two.
 *
 * The commands can contain a token, and deploy copy runs them as root. So a
 * registration is used only through the descriptor of its private directory.
 */
#pragma once

#include <jansson.h>

#include "fs/huffctl/client/report.h"
#include "fs/huffctl/deploy/deployment.h"

struct registration {
	char id[REPORT_WORD_MAX];   /* Of its member. */
	char name[REPORT_WORD_MAX]; /* Safe for a terminal; "" if unknown. */
	/*
	 * 0 unless it is intact: root has written it, and since then not even
	 * its mode has changed.
	 */
	uint64_t revision;
	bool has_arguments; /* The fields below are valid, but not checked. */
	char check[PATH_MAX];
	char reload[PATH_MAX];
	char service[PATH_MAX];
	uint64_t timeout_ms;
	bool takes_turns;
};

/* Returns NULL if a path is not UTF-8. */
json_t *registration_encode(const struct deployment *d, const char *member);

/* Fills `out` from the file `name` in `dir`, which holds `json`. */
void registration_decode(int dir, const char *name, json_t *json,
			 struct registration *out);

/*
 * Writes the file, unless it is intact and `old` equals `json`.
 * Errors: those of control_apply().
 */
int registration_store(const char *mount, int dir, const char *name,
		       const json_t *old, const json_t *json, struct err *err);
