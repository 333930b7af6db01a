/*
 * See check.h. What an entry does to the state is compared at each index, by
 * the batch of changes that goes to the database: equal states and equal
 * batches make equal states. Whole states are compared now and then, and when
 * one came from elsewhere.
 *
 * Thread: the simulator's.
 */
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <xxhash.h>

#include "cluster/raft/configuration.h"
#include "cluster/raft/consensus.h"
#include "store/base/check.h"
#include "store/state/store_i.h"
#include "tests/lib/fakes/db_map.h"
#include "tests/sim/check.h"
#include "tests/sim/core.h"
#include "tests/sim/sim.h"
#include "tests/sim/sim_apply.h"
#include "tests/sim/sim_disk.h"

enum { STATE_EVERY = 40 }; /* Entries, about. */

/* An entry as one of the logs had it. */
struct version {
	struct version *next;
	uint64_t term;
	uint64_t hash;
	uint64_t previous_term; /* 0: not known. */
};

struct place {
	struct version *versions;
	uint64_t committed_term; /* 0: not known to be committed. */
	uint64_t committed_hash;
	uint64_t results_hash; /* 0: not applied by anybody. */
	uint64_t state_hash;   /* 0: nobody has looked. */
};

static struct place *places; /* By index. */
static size_t places_n;
static uint64_t *leaders; /* By term: a node's id. */
static size_t leaders_n;
static uint64_t *members; /* The ids of all that ever were some. */
static size_t members_n;  /* There is room for so many; 0 ends them. */
/* The members, by the newest change that a leader has seen committed. */
static uint64_t present[CONSENSUS_MEMBERS_MAX];
static unsigned present_n;
static uint64_t present_index;
static uint64_t seed;
static uint64_t states;

void check_violated(const char *format, ...)
{
	va_list args;

	va_start(args, format);
	(void)fprintf(stderr, "at %.6f s: ", (double)sim.now_us / 1e6);
	(void)vfprintf(stderr, format, args);
	(void)fputc('\n', stderr);
	va_end(args);
	_Exit(CHECK_EXIT);
}

/* Makes room for `index` in an array of zeros. */
static void *reach(void *array, size_t *n, uint64_t index, size_t size)
{
	size_t wanted = *n;

	while (index >= wanted) {
		wanted = 2 * wanted + 1024;
	}
	if (wanted > *n) {
		array = check_realloc(array, wanted * size);
		memset((char *)array + *n * size, 0, (wanted - *n) * size);
		*n = wanted;
	}
	return array;
}

static struct place *place_at(uint64_t index)
{
	places = reach(places, &places_n, index, sizeof(*places));
	return &places[index];
}

static uint64_t hash_of(const struct entry *entry)
{
	return XXH3_64bits_withSeed(entry->data, entry->len,
				    entry->index * 8 + entry->type) |
	       1;
}

/* ---- Logs --------------------------------------------------------------- */

static void note_version(const struct sim_host *host, const struct entry *entry,
			 uint64_t previous_term)
{
	struct place *place = place_at(entry->index);
	uint64_t hash = hash_of(entry);
	struct version *v;

	for (v = place->versions; v != NULL && v->term != entry->term;
	     v = v->next) {
	}
	if (v == NULL) {
		v = check_calloc(1, sizeof(*v));
		v->term = entry->term;
		v->hash = hash;
		v->next = place->versions;
		place->versions = v;
	}
	if (v->hash != hash || (v->previous_term != 0 && previous_term != 0 &&
				v->previous_term != previous_term)) {
		check_violated("log matching: host %u, entry %llu of term %llu",
			       host->number, (unsigned long long)entry->index,
			       (unsigned long long)entry->term);
	}
	if (previous_term != 0) {
		v->previous_term = previous_term;
	}
}

static void appended(struct sim_host *host, struct entry *const *entries,
		     size_t n)
{
	const struct entry *old;
	uint64_t previous_term = 0;
	uint64_t index;
	size_t i;

	old = sim_disk_entry(host, entries[0]->index - 1);
	if (old != NULL) {
		previous_term = old->term;
	}
	for (i = 0; i < n; i++) {
		note_version(host, entries[i], previous_term);
		previous_term = entries[i]->term;
	}
	for (index = entries[0]->index;
	     (old = sim_disk_entry(host, index)) != NULL; index++) {
		const struct entry *kept =
			index < entries[0]->index + n
				? entries[index - entries[0]->index]
				: NULL;

		if (place_at(index)->committed_term == old->term &&
		    (kept == NULL || kept->term != old->term)) {
			check_violated("leader completeness: host %u drops "
				       "entry %llu, which is committed",
				       host->number, (unsigned long long)index);
		}
	}
}

static bool was_member(uint64_t id, size_t *end)
{
	size_t i = 0;

	while (i < members_n && members[i] != 0 && members[i] != id) {
		i++;
	}
	*end = i;
	return i < members_n && members[i] == id;
}

static void note_members(const struct entry *entry)
{
	struct raft_configuration list;
	size_t end;
	unsigned i;

	CHECK(configuration_decode(entry->data, entry->len, true, &list) == 0);
	for (i = 0; i < list.n; i++) {
		if (!was_member(list.servers[i].id, &end)) {
			members = reach(members, &members_n, end + 1,
					sizeof(*members));
			members[end] = list.servers[i].id;
		}
	}
	raft_configuration_close(&list);
}

void check_removed(const struct sim_host *host, uint64_t id)
{
	size_t end;

	if (!was_member(id, &end)) {
		check_violated("host %u was removed, and never was a member",
			       host->number);
	}
	for (unsigned i = 0; i < present_n; i++) {
		if (present[i] == id) {
			check_violated("host %u is a member, and was told that "
				       "it was removed",
				       host->number);
		}
	}
}

static void committed(struct sim_host *host, const struct entry *entry)
{
	struct place *place = place_at(entry->index);
	uint64_t hash = hash_of(entry);

	if (place->committed_term == 0 && entry->type == ENTRY_CHANGE) {
		note_members(entry);
	}
	if (place->committed_term == 0) {
		place->committed_term = entry->term;
		place->committed_hash = hash;
	} else if (place->committed_term != entry->term ||
		   place->committed_hash != hash) {
		check_violated("state machine safety: host %u commits another "
			       "entry %llu",
			       host->number, (unsigned long long)entry->index);
	}
}

static void applied(struct sim_host *host, struct store *store,
		    const struct entry *entry,
		    const struct command_result *results, uint32_t n)
{
	struct place *place = place_at(entry->index);
	uint64_t index = entry->index;
	uint64_t hash = db_map_written() ^ n;
	uint32_t i;

	/* What becomes of a file without a name is each node's own business. */
	for (i = 0; i < n; i++) {
		hash = results[i].orphan ? n : hash;
	}
	for (i = 0; i < n; i++) {
		const uint64_t what[] = {
			(uint64_t)(int64_t)results[i].code,
			results[i].value,
			results[i].inode.ino,
			results[i].inode.size,
			results[i].inode.change,
			(uint64_t)results[i].inode.mtime_ns,
		};

		hash = results[i].orphan
			       ? hash + 1
			       : XXH3_64bits_withSeed(what, sizeof(what), hash);
	}
	hash |= 1;
	if (place->results_hash == 0) {
		place->results_hash = hash;
	} else if (place->results_hash != hash) {
		check_violated("host %u got other results of entry %llu",
			       host->number, (unsigned long long)entry->index);
	}
	if (XXH3_64bits_withSeed(&index, sizeof(index), seed) % STATE_EVERY ==
	    0) {
		check_state(host, store);
	}
}

/* ---- States ------------------------------------------------------------- */

/* Of all that the nodes have alike. */
static uint64_t hash_all(struct store *store)
{
	struct orphan_list own;
	uint64_t hash = 0;
	struct walk walk;
	int family;

	CHECK(orphan_list_read(store, &store->newest, &own) == 0);
	for (family = 0; family < FAMILY_COUNT; family++) {
		walk_begin(&walk, store, &store->newest, (enum family)family,
			   NULL);
		while (walk_next(&walk) > 0) {
			if (orphan_list_owns(&own, walk.family, &walk.key)) {
				continue;
			}
			hash = XXH3_64bits_withSeed(walk.key.bytes,
						    walk.key.len,
						    hash + walk.key.len);
			hash = XXH3_64bits_withSeed(walk.value, walk.len,
						    hash + walk.len);
		}
		walk_end(&walk);
	}
	free(own.inos);
	return hash | 1;
}

void check_state(const struct sim_host *host, struct store *store)
{
	struct place *place = place_at(store_applied_index(store));
	uint64_t hash = hash_all(store);

	if (place->state_hash == 0) {
		place->state_hash = hash;
		return;
	}
	if (place->state_hash != hash) {
		check_violated("host %u has another state at %llu",
			       host->number,
			       (unsigned long long)store_applied_index(store));
	}
	states++;
}

uint64_t check_states(void)
{
	return states;
}

/* ---- Leaders ------------------------------------------------------------ */

void check_leader(const struct sim_host *host, const struct consensus *c)
{
	uint64_t term;
	uint64_t id;

	if (c == NULL || !core_leads(c, &term, &id)) {
		return;
	}
	leaders = reach(leaders, &leaders_n, term, sizeof(*leaders));
	if (leaders[term] == 0) {
		leaders[term] = id;
	} else if (leaders[term] != id) {
		check_violated("election safety: host %u leads term %llu, too",
			       host->number, (unsigned long long)term);
	}
	present_index = core_members(c, present_index, present, &present_n);
}

void check_init(uint64_t s)
{
	seed = s;
	states = 0;
	sim_disk_append_cb = appended;
	sim_apply_committed_cb = committed;
	sim_apply_applied_cb = applied;
}

void check_fini(void)
{
	struct version *v;
	size_t i;

	for (i = 0; i < places_n; i++) {
		while ((v = places[i].versions) != NULL) {
			places[i].versions = v->next;
			free(v);
		}
	}
	free(places);
	free(leaders);
	free(members);
	places = NULL;
	places_n = 0;
	leaders = NULL;
	leaders_n = 0;
	members = NULL;
	members_n = 0;
	present_n = 0;
	present_index = 0;
}
