/*
 * struct huffle_node; private to library.c and library_open.c.
 */
#pragma once

#include <pthread.h>
#include <stdbool.h>

#include "cluster/huffleraft.h"
#include "cluster/node/node.h"

struct operation;
struct member_change;

struct huffle_node {
	/* Constant while it is open. */
	struct node *node;
	struct store *store;
	struct logger logger;
	pthread_t helper;

	/* Shared. */
	struct mutex lock;
	struct cond cond;
	struct operation *head GUARDED_BY(lock);
	struct operation *tail GUARDED_BY(lock);
	struct member_change *changes GUARDED_BY(lock); /* Of the members. */
	unsigned under_way GUARDED_BY(lock);
	bool refuses GUARDED_BY(lock); /* New calls. */
	bool closing GUARDED_BY(lock); /* All have ended. */
};

/*
 * No call begins any more, and changes of the members that are waited for end
 * with -EINTR.
 */
void library_refuse_calls(struct huffle_node *h);

/* The helper's life, until `closing`. */
void *library_help(void *arg);
