/* Decides whether a node may leave, and takes it out of its cluster. */
#pragma once

#include "cluster/disk/datadir.h"
#include "fs/huffctl/client/report.h"
#include "fs/huffctl/setup/layout.h"

enum departure_step {
	DEPARTURE_NONE,   /* The node is no member. */
	DEPARTURE_REMOVE, /* It can remove itself. */
	DEPARTURE_LAST,   /* The cluster ends with it. */
	/* It is not removed; its cluster may still list it. */
	DEPARTURE_UNKNOWN,
};

struct departure {
	/* The caller sets these. */
	const struct layout *layout;
	bool is_forced;

	enum departure_step step;
	struct datadir datadir;
	bool is_joining;
	struct report report;
};

/* Sets `step`, and changes nothing. Exits with advice if the node must stay. */
void departure_examine(struct departure *d);

/* Returns once a DEPARTURE_REMOVE has committed, or exits. */
void departure_commit(const struct departure *d);

/* Returns whether a cluster has added the node since it was examined. */
bool departure_is_outdated(const struct departure *d);
