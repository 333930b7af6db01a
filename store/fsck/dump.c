/*
 * Prints the replicated records for `huffctl dump`, one per line: the family,
 * then the key and the value in hexadecimal. Thread: any but the loop.
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "store/state/store_i.h"

static void dump_hex(FILE *file, const uint8_t *bytes, size_t len)
{
	for (size_t i = 0; i < len; i++) {
		(void)fprintf(file, "%02x", bytes[i]);
	}
}

/* Prints the records of one family, except those of orphan inodes. */
static int dump_family(struct store *store, const struct store_view *view,
		       const struct id_list *orphans, enum family family,
		       FILE *file)
{
	struct walk walk;
	int rv;

	walk_begin(&walk, store, view, family, NULL);
	while ((rv = orphan_list_skip(orphans, &walk)) > 0) {
		(void)fprintf(file, "%s ", family_names[family]);
		dump_hex(file, walk.key.bytes, walk.key.len);
		(void)fputc(' ', file);
		dump_hex(file, walk.value, walk.len);
		(void)fputc('\n', file);
	}
	walk_end(&walk);
	return rv;
}

int store_dump(struct store *store, int fd)
{
	struct id_list orphans;
	struct store_view *view;
	int copy = dup(fd);
	FILE *file = copy < 0 ? NULL : fdopen(copy, "w");
	int rv;

	if (file == NULL) {
		if (copy >= 0) {
			(void)close(copy);
		}
		return -EIO;
	}
	view = store_view_open(store);
	rv = orphan_list_read_all(store, view, &orphans);
	for (int i = 0; rv == 0 && i < FAMILY_COUNT; i++) {
		if (i != FAMILY_ORPHAN &&
		    family_is_used((enum family)i,
				   store_cluster_version(store))) {
			rv = dump_family(store, view, &orphans, (enum family)i,
					 file);
		}
	}
	free(orphans.ids);
	store_view_close(store, view);
	if (ferror(file) && rv == 0) {
		rv = -EIO;
	}
	if (fclose(file) != 0 && rv == 0) {
		rv = -EIO;
	}
	return rv;
}
