/*
 * Service discovery with the library: two functions to copy into a program that
 * has opened a node. Each returns 0 or a negative errno value.
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <huffleraft.h>

enum { TTL_MS = 30000, WAIT_MS = 60000 };

/*
 * Registers an instance for TTL_MS, or returns -ECANCELED if the key is taken.
 *
 * Renew the key with huffle_set_ttl(), which returns -ENOENT if it has expired.
 * huffle_set() also renews a TTL, but recreates an expired key without one.
 */
int register_instance(struct huffle_node *node, const char *key,
		      const char *address);

/*
 * Lists a directory, and again after every event, which also covers a gap.
 *
 * The watcher is opened before the listing, so that no change is missed.
 * Alternatively, call huffle_revision(), list, and watch from that revision
 * plus 1. Either way, an event may repeat a change that the listing shows.
 */
int follow(struct huffle_node *node, const char *directory);

int register_instance(struct huffle_node *node, const char *key,
		      const char *address)
{
	const struct huffle_step steps[] = {
		{.op = HUFFLE_IF_ABSENT, .key = key},
		{.op = HUFFLE_PUT,
		 .key = key,
		 .value = address,
		 .len = strlen(address),
		 .ttl_ms = TTL_MS},
	};

	return huffle_txn(node, steps, 2, NULL, NULL);
}

/* Lists page by page. A missing directory counts as empty. */
static int print_names(struct huffle_node *node, const char *directory)
{
	struct huffle_entry *page;
	char last[sizeof(page->name)] = "";

	for (;;) {
		int rv = huffle_list(node, directory, last, HUFFLE_LIST_MAX,
				     &page);

		if (rv != 0 || page == NULL) {
			return rv == -ENOENT ? 0 : rv;
		}
		for (struct huffle_entry *e = page; e != NULL; e = e->next) {
			(void)puts(e->name);
			memcpy(last, e->name, sizeof(last));
		}
		free(page);
	}
}

int follow(struct huffle_node *node, const char *directory)
{
	struct huffle_watcher *watcher = NULL;
	struct huffle_event event;
	int rv = huffle_watch(node, directory, 0, &watcher);

	while (rv == 0 && (rv = print_names(node, directory)) == 0) {
		do {
			rv = huffle_watch_next(watcher, WAIT_MS, &event);
		} while (rv == -ETIMEDOUT ||
			 (rv == 0 && event.op == HUFFLE_EVENT_OFFLINE));
	}
	huffle_watch_close(watcher);
	return rv;
}
