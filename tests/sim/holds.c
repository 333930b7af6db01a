/*
 * Files that programs hold open: as long as their node runs, and gets no
 * database of another, they can be read, whatever became of their names.
 *
 * Thread: the simulator's.
 */
#include <string.h>

#include "store/base/check.h"
#include "tests/sim/check.h"
#include "tests/sim/clients.h"
#include "tests/sim/clients_i.h"
#include "tests/sim/machine.h"

enum { HOLDS_MAX = 16 };

struct hold {
	struct sim_event event;
	struct machine *machine; /* NULL: it is free. */
	uint64_t installs; /* store_install_count(), when it was opened. */
	uint64_t ino;
	uint64_t token; /* What is in it. */
};

static struct hold holds[HOLDS_MAX];
static uint64_t read_n;

static void look(const struct hold *hold)
{
	struct store *store = node_store(hold->machine->node);
	struct inode inode = {.nlink = 1};
	uint64_t token = 0;
	ssize_t n = store_read(store, NULL, hold->ino, 0, &token, sizeof(token),
			       NULL);

	if (n != (ssize_t)sizeof(token) || token != hold->token) {
		check_violated("inode %llu was held open by host %u, and is "
			       "not what it was: %zd",
			       (unsigned long long)hold->ino,
			       hold->machine->host->number, n);
	}
	CHECK(store_getattr(store, NULL, hold->ino, &inode) == 0);
	read_n += inode.nlink == 0 ? 1 : 0;
}

static void let_go(struct sim_event *event)
{
	struct hold *hold = CONTAINER_OF(event, struct hold, event);
	struct sim_host *before;

	if (hold->machine->node == NULL) {
		hold->machine = NULL; /* It stops. */
		return;
	}
	before = sim_enter(hold->machine->host);
	if (store_install_count(node_store(hold->machine->node)) ==
	    hold->installs) {
		look(hold);
	}
	hold->machine = NULL;
	(void)sim_enter(before);
}

void holds_begin(struct machine *m, uint64_t ino, uint64_t token,
		 uint64_t for_us)
{
	unsigned i;

	for (i = 0; i < HOLDS_MAX; i++) {
		struct hold *hold = &holds[i];

		if (hold->machine != NULL) {
			continue;
		}
		*hold = (struct hold){
			.machine = m,
			.installs = store_install_count(node_store(m->node)),
			.ino = ino,
			.token = token,
		};
		sim_plan(&hold->event, for_us, let_go, NULL);
		return;
	}
}

bool clients_have_open(const struct sim_host *host, uint64_t ino)
{
	unsigned i;

	for (i = 0; i < HOLDS_MAX; i++) {
		if (holds[i].machine != NULL &&
		    holds[i].machine->host == host && holds[i].ino == ino) {
			return true;
		}
	}
	return false;
}

void clients_machine_ended(const struct sim_host *host)
{
	unsigned i;

	for (i = 0; i < HOLDS_MAX; i++) {
		if (holds[i].machine != NULL &&
		    holds[i].machine->host == host) {
			sim_cancel(&holds[i].event);
			holds[i].machine = NULL;
		}
	}
}

bool holds_none(void)
{
	unsigned i;

	for (i = 0; i < HOLDS_MAX; i++) {
		if (holds[i].machine != NULL) {
			return false;
		}
	}
	return true;
}

uint64_t holds_read(void)
{
	return read_n;
}

void holds_fini(void)
{
	unsigned i;

	for (i = 0; i < HOLDS_MAX; i++) {
		sim_cancel(&holds[i].event);
	}
	memset(holds, 0, sizeof(holds));
	read_n = 0;
}
