/*
 * What happens in a life instead of chance: situations in which libraft does
 * harm unless a guard of ours is on (enum consensus_guard). Each tries what its
 * guard refuses, and goes on either way.
 */
#pragma once

struct story {
	const char *name; /* Of the guard. */
	unsigned guard;   /* enum consensus_guard */
	unsigned voters;
	unsigned flush_interval_bytes; /* 0: nothing is forgotten. */
	void (*run)(void);
	/* What is said of the life without the guard: one of these, by '|'. */
	const char *harm;
};

extern const struct story stories[];
extern const unsigned stories_n;

void story_run(const struct story *story);
