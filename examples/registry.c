/*
 * Service discovery with the library: functions to copy into a program that
 * has opened a node. Each returns 0 or a negative errno value.
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <huffleraft.h>

enum { TTL_MS = 30000, WAIT_MS = 60000 };

/* Registers an instance for TTL_MS. Returns -ECANCELED if the key is taken. */
int register_instance(struct huffle_node *node, const char *key,
		      const char *address);

/*
 * Renews a registration; call it about three times in each TTL_MS. Returns
 * -ECANCELED if the key has expired, and perhaps belongs to another address
 * now. huffle_set_ttl() would renew that other instance's key, and succeed.
 */
int renew_instance(struct huffle_node *node, const char *key,
		   const char *address);

/*
 * Lists a directory, and again after every event, which also covers a gap.
 *
 * The watcher is opened before the listing, so that no change is missed.
 * Alternatively, call huffle_revision(), list, and watch from that revision
 * plus 1. Either way, an event may repeat a change that the listing shows.
 */
int follow(struct huffle_node *node, const char *directory);

static int put_if(struct huffle_node *node, struct huffle_step condition,
		  const char *address)
{
	const struct huffle_step steps[] = {
		condition,
		{.op = HUFFLE_PUT,
		 .key = condition.key,
		 .value = address,
		 .len = strlen(address),
		 .ttl_ms = TTL_MS},
	};

	return huffle_txn(node, steps, 2, NULL, NULL);
}

int register_instance(struct huffle_node *node, const char *key,
		      const char *address)
{
	const struct huffle_step is_free = {.op = HUFFLE_IF_ABSENT, .key = key};

	return put_if(node, is_free, address);
}

int renew_instance(struct huffle_node *node, const char *key,
		   const char *address)
{
	const struct huffle_step is_ours = {.op = HUFFLE_IF_VALUE,
					    .key = key,
					    .value = address,
					    .len = strlen(address)};

	return put_if(node, is_ours, address);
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
