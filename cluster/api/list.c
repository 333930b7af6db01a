/*
 * The library's call that lists a directory. The worker reads the path, the
 * names and their inodes from one read view.
 *
 * Thread: any.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/api/call.h"
#include "cluster/api/handle_i.h"
#include "cluster/api/host.h"
#include "cluster/api/key_path.h"
#include "cluster/api/waiter.h"
#include "store/base/check.h"

struct list_call {
	struct call call;
	huffle_list_cb cb;
	unsigned limit;
	char after[COMMAND_NAME_MAX + 1];
	char key[];
};

/* The entries that are read so far. */
struct page {
	struct huffle_entry *entries; /* Not linked yet. */
	size_t n;
	size_t size;
};

static int add_entry(struct store *store, const struct store_view *view,
		     const struct store_dirent *dirent, struct page *page)
{
	struct huffle_entry *entry;
	struct inode inode;
	int rv = store_getattr(store, view, dirent->ino, &inode);

	if (rv != 0) {
		/* A directory entry without an inode is corruption. */
		return rv == -ENOENT ? -EBADMSG : rv;
	}
	check_grow((void **)&page->entries, page->n, &page->size,
		   sizeof(*entry));
	entry = &page->entries[page->n++];
	*entry = (struct huffle_entry){.type = key_path_type(inode.mode),
				       .revision = inode.revision};
	memcpy(entry->name, dirent->name, dirent->name_len);
	return 0;
}

static int read_page(const struct list_call *list,
		     const struct store_view *view, struct page *page)
{
	struct store *store = list->call.h->store;
	struct store_dirent dirent;
	struct store_dir *dir = NULL;
	struct inode inode;
	int rv = key_path_look_up(store, view, list->key, &inode);

	if (rv == 0) {
		rv = store_dir_open_in(store, view, inode.ino, &dir);
	}
	if (rv == 0) {
		rv = store_dir_seek_name(dir, list->after, strlen(list->after));
	}
	while (rv == 0 && page->n < list->limit &&
	       (rv = store_dir_next(dir, &dirent)) > 0) {
		rv = add_entry(store, view, &dirent, page);
	}
	store_dir_close(dir);
	return rv;
}

static void link_entries(struct huffle_entry *entries, size_t n)
{
	for (size_t i = 1; i < n; i++) {
		entries[i - 1].next = &entries[i];
	}
}

static void run_list(struct call *call, int rv)
{
	struct list_call *list = CONTAINER_OF(call, struct list_call, call);
	struct page page = {.entries = NULL};
	struct store_view *view;

	if (rv == 0) {
		view = store_view_open(call->h->store);
		rv = read_page(list, view, &page);
		store_view_close(call->h->store, view);
	}
	link_entries(page.entries, page.n);
	HOST_CALLBACK(list->cb(call->ctx, call_read_error(call, rv),
			       rv == 0 ? page.entries : NULL));
	free(page.entries);
	call_end(call);
}

int huffle_list_async(struct huffle_node *node, const char *directory,
		      const char *after, unsigned limit, huffle_list_cb cb,
		      void *ctx)
{
	size_t key_size = strlen(directory) + 1;
	size_t after_len = after != NULL ? strlen(after) : 0;
	struct list_call *list;
	int rv = directory[0] != '\0' ? key_path_check(directory) : 0;

	if (rv != 0) {
		return rv;
	}
	if (limit == 0 || limit > HUFFLE_LIST_MAX) {
		return -EINVAL;
	}
	if (after_len > COMMAND_NAME_MAX) {
		return -ENAMETOOLONG;
	}
	list = check_calloc(1, sizeof(*list) + key_size);
	list->call = (struct call){.run = run_list, .ctx = ctx};
	list->cb = cb;
	list->limit = limit;
	if (after_len > 0) {
		memcpy(list->after, after, after_len);
	}
	memcpy(list->key, directory, key_size);
	return call_begin_read(node, &list->call);
}

struct list_waiter {
	struct waiter waiter;
	struct huffle_entry *entries;
};

static void wake_with_entries(void *ctx, int status,
			      const struct huffle_entry *entries)
{
	struct list_waiter *w = ctx;
	size_t n = 0;

	for (const struct huffle_entry *e = entries; e != NULL; e = e->next) {
		n++;
	}
	if (n > 0) {
		w->entries = check_malloc(n * sizeof(*entries));
		memcpy(w->entries, entries, n * sizeof(*entries));
		link_entries(w->entries, n);
	}
	waiter_wake(&w->waiter, status);
}

int huffle_list(struct huffle_node *node, const char *directory,
		const char *after, unsigned limit,
		struct huffle_entry **entries)
{
	struct list_waiter w = {.entries = NULL};
	int rv;

	rv = WAITER_CALL(&w.waiter,
			 huffle_list_async(node, directory, after, limit,
					   wake_with_entries, &w));
	if (rv == 0) {
		*entries = w.entries;
	}
	return rv;
}
