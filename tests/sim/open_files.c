/*
 * Checks that files which simulated clients hold open stay readable. Each file
 * is read just before it is closed.
 */
#include <string.h>

#include "store/base/check.h"
#include "tests/sim/invariants.h"
#include "tests/sim/machine.h"
#include "tests/sim/open_files.h"

enum { OPEN_FILES_MAX = 16 };

struct open_file {
	struct sim_event event;
	struct machine *machine; /* NULL: the slot is free. */
	uint64_t installs; /* store_install_count(), when it was opened. */
	uint64_t ino;
	uint64_t token; /* The expected content. */
};

static struct open_file files[OPEN_FILES_MAX];
static uint64_t orphan_reads;

static void check_content(const struct open_file *file)
{
	struct store *store = node_store(file->machine->node);
	struct inode inode = {.nlink = 1};
	uint64_t token = 0;
	ssize_t n = store_read(store, NULL, file->ino, 0, &token, sizeof(token),
			       NULL);

	if (n != (ssize_t)sizeof(token) || token != file->token) {
		invariant_violated(
			"inode %llu is open on host %u, but its content "
			"is wrong: read returned %zd",
			(unsigned long long)file->ino,
			file->machine->host->number, n);
	}
	CHECK(store_getattr(store, NULL, file->ino, &inode) == 0);
	orphan_reads += inode.nlink == 0 ? 1 : 0;
}

static void close_file(struct sim_event *event)
{
	struct open_file *file = CONTAINER_OF(event, struct open_file, event);
	struct sim_host *before;

	if (file->machine->node == NULL) {
		file->machine = NULL; /* The node is closing. */
		return;
	}
	before = sim_enter(file->machine->host);
	if (store_install_count(node_store(file->machine->node)) ==
	    file->installs) {
		check_content(file);
	}
	file->machine = NULL;
	(void)sim_enter(before);
}

void open_files_add(struct machine *m, uint64_t ino, uint64_t token,
		    uint64_t for_us)
{
	unsigned i;

	for (i = 0; i < OPEN_FILES_MAX; i++) {
		struct open_file *file = &files[i];

		if (file->machine != NULL) {
			continue;
		}
		*file = (struct open_file){
			.machine = m,
			.installs = store_install_count(node_store(m->node)),
			.ino = ino,
			.token = token,
		};
		sim_schedule(&file->event, for_us, close_file, NULL);
		return;
	}
}

bool open_files_contains(const struct sim_host *host, uint64_t ino)
{
	unsigned i;

	for (i = 0; i < OPEN_FILES_MAX; i++) {
		if (files[i].machine != NULL &&
		    files[i].machine->host == host && files[i].ino == ino) {
			return true;
		}
	}
	return false;
}

void open_files_close_host(const struct sim_host *host)
{
	unsigned i;

	for (i = 0; i < OPEN_FILES_MAX; i++) {
		if (files[i].machine != NULL &&
		    files[i].machine->host == host) {
			sim_cancel(&files[i].event);
			files[i].machine = NULL;
		}
	}
}

bool open_files_is_empty(void)
{
	unsigned i;

	for (i = 0; i < OPEN_FILES_MAX; i++) {
		if (files[i].machine != NULL) {
			return false;
		}
	}
	return true;
}

uint64_t open_files_orphan_reads(void)
{
	return orphan_reads;
}

void open_files_fini(void)
{
	unsigned i;

	for (i = 0; i < OPEN_FILES_MAX; i++) {
		sim_cancel(&files[i].event);
	}
	memset(files, 0, sizeof(files));
	orphan_reads = 0;
}
