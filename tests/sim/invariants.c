/*
 * Checks Raft's safety properties in a simulated cluster. At every index, the
 * replicas' write batches and results are compared: equal batches applied to
 * equal states give equal states. Whole states are compared only at some
 * indexes, and around flushes and snapshots.
 */
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include <xxhash.h>

#include "cluster/raft/configuration.h"
#include "cluster/raft/consensus.h"
#include "cluster/watch/watch.h"
#include "store/base/check.h"
#include "store/state/store_i.h"
#include "tests/lib/fakes/db_map.h"
#include "tests/sim/absences.h"
#include "tests/sim/core_hooks.h"
#include "tests/sim/invariants.h"
#include "tests/sim/locks.h"
#include "tests/sim/sim.h"
#include "tests/sim/sim_apply.h"
#include "tests/sim/sim_disk.h"
#include "tests/sim/transactions.h"

enum { STATE_EVERY = 40 }; /* The mean interval, in entries. */

/* An entry that some log has held at an index, identified by its term. */
struct version {
	struct version *next;
	uint64_t term;
	uint64_t hash;
	uint64_t previous_term; /* 0: not known. */
};

struct index_record {
	struct version *versions;
	uint64_t committed_term; /* 0: not known to be committed. */
	uint64_t committed_hash;
	uint64_t results_hash; /* 0: no node has applied it. */
	uint64_t state_hash;   /* 0: no state was hashed at this index. */
};

struct member {
	uint64_t id;
	bool is_voter;
	bool was_removed; /* It may have been added again since. */
	bool says_removed;
};

static struct index_record *records; /* By index. */
static size_t records_n;
static uint64_t *leaders; /* The leader's id, by term. */
static size_t leaders_n;
static struct member *members; /* All past and present members. */
static size_t members_n;       /* The array's capacity; an id of 0 ends it. */
static uint64_t members_index; /* Of the newest committed configuration. */
static uint64_t *event_hashes; /* By revision. 0: no node has reported it. */
static size_t event_hashes_n;
static uint64_t first_revision; /* Of the first event on any node. */
static uint64_t seed;
static uint64_t states;
static uint64_t applied_index;

void invariant_violated(const char *format, ...)
{
	va_list args;

	va_start(args, format);
	(void)fprintf(stderr, "at %.6f s: ", (double)sim.now_us / 1e6);
	(void)vfprintf(stderr, format, args);
	(void)fputc('\n', stderr);
	va_end(args);
	_Exit(INVARIANT_EXIT_STATUS);
}

/* Grows a zero-filled array so that it includes `index`. */
static void *grow_to(void *array, size_t *n, uint64_t index, size_t size)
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

static struct index_record *record_at(uint64_t index)
{
	records = grow_to(records, &records_n, index, sizeof(*records));
	return &records[index];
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
	struct index_record *record = record_at(entry->index);
	uint64_t hash = hash_of(entry);
	struct version *v;

	for (v = record->versions; v != NULL && v->term != entry->term;
	     v = v->next) {
	}
	if (v == NULL) {
		v = check_calloc(1, sizeof(*v));
		v->term = entry->term;
		v->hash = hash;
		v->next = record->versions;
		record->versions = v;
	}
	if (v->hash != hash || (v->previous_term != 0 && previous_term != 0 &&
				v->previous_term != previous_term)) {
		invariant_violated(
			"log matching: host %u, entry %llu of term %llu",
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

		if (record_at(index)->committed_term == old->term &&
		    (kept == NULL || kept->term != old->term)) {
			invariant_violated("leader completeness: host %u drops "
					   "entry %llu, which is committed",
					   host->number,
					   (unsigned long long)index);
		}
	}
}

/* Returns the member with this id, or else the unused one at the end. */
static struct member *find_member(uint64_t id)
{
	size_t i = 0;

	while (i < members_n && members[i].id != 0 && members[i].id != id) {
		i++;
	}
	members = grow_to(members, &members_n, i, sizeof(*members));
	return &members[i];
}

static void check_no_removed_voter(const struct member *member)
{
	if (member->is_voter && member->says_removed) {
		invariant_violated(
			"node %016llx is a voter, but reports that it was removed",
			(unsigned long long)member->id);
	}
}

static void note_members(const struct raft_configuration *list, uint64_t index)
{
	if (index <= members_index) {
		return;
	}
	members_index = index;
	for (unsigned i = 0; i < list->n; i++) {
		find_member(list->servers[i].id)->id = list->servers[i].id;
	}
	for (size_t m = 0; m < members_n && members[m].id != 0; m++) {
		unsigned i = 0;

		while (i < list->n && list->servers[i].id != members[m].id) {
			i++;
		}
		members[m].was_removed |= i == list->n;
		members[m].is_voter =
			i < list->n && list->servers[i].role == RAFT_VOTER;
		check_no_removed_voter(&members[m]);
	}
}

static void note_change(const struct entry *entry)
{
	struct raft_configuration list;

	CHECK(configuration_decode(entry->data, entry->len, true, &list) == 0);
	note_members(&list, entry->index);
	raft_configuration_close(&list);
}

void invariants_check_removed(const struct sim_host *host, uint64_t id)
{
	struct member *member = find_member(id);

	if (!member->was_removed) {
		invariant_violated(
			"host %u reports its removal, but never was removed",
			host->number);
	}
	member->says_removed = true;
	check_no_removed_voter(member);
}

static void committed(struct sim_host *host, const struct entry *entry)
{
	struct index_record *record = record_at(entry->index);
	uint64_t hash = hash_of(entry);

	if (record->committed_term == 0 && entry->type == ENTRY_CHANGE) {
		note_change(entry);
	}
	if (record->committed_term == 0) {
		record->committed_term = entry->term;
		record->committed_hash = hash;
	} else if (record->committed_term != entry->term ||
		   record->committed_hash != hash) {
		invariant_violated(
			"state machine safety: host %u commits a different "
			"entry %llu",
			host->number, (unsigned long long)entry->index);
	}
}

static void applied(struct sim_host *host, struct store *store,
		    const struct entry *entry,
		    const struct command_result *results, uint32_t n)
{
	struct index_record *record = record_at(entry->index);
	uint64_t index = entry->index;
	uint64_t hash = db_map_written() ^ n;
	uint32_t i;

	applied_index = MAX(applied_index, index);
	for (i = 0; i < n; i++) {
		if (results[i].code == 0 && results[i].ended != 0) {
			absences_check_expiry(results[i].ended);
		}
	}
	locks_check_entry(store, results, n);
	/* Each node handles its orphan inodes itself, so batches may differ. */
	for (i = 0; i < n; i++) {
		hash = results[i].orphan ? n : hash;
	}
	for (i = 0; i < n; i++) {
		const uint64_t fields[] = {
			(uint64_t)(int64_t)results[i].code,
			results[i].value,
			results[i].inode.ino,
			results[i].inode.size,
			results[i].inode.change,
			results[i].inode.revision,
			(uint64_t)results[i].inode.mtime_ns,
		};

		hash = results[i].orphan
			       ? hash + 1
			       : XXH3_64bits_withSeed(fields, sizeof(fields),
						      hash);
	}
	hash |= 1;
	if (record->results_hash == 0) {
		record->results_hash = hash;
	} else if (record->results_hash != hash) {
		invariant_violated(
			"host %u has different results for entry %llu",
			host->number, (unsigned long long)entry->index);
	}
	if (XXH3_64bits_withSeed(&index, sizeof(index), seed) % STATE_EVERY ==
	    0) {
		invariants_check_state(host, store);
	}
}

uint64_t invariants_applied_index(void)
{
	return applied_index;
}

/* ---- Events ------------------------------------------------------------- */

static void check_event(const struct sim_host *host, const struct event *event)
{
	const uint64_t revision = event->revision;
	const uint64_t fields[] = {event->ino,      event->parent,
				   event->replaced, event->origin,
				   event->op,       event->type};
	const uint64_t hash =
		XXH3_64bits_withSeed(event->path, event->path_len,
				     XXH3_64bits(fields, sizeof(fields))) |
		1;

	if (event_hashes == NULL) {
		first_revision = revision;
	}
	event_hashes = grow_to(event_hashes, &event_hashes_n, revision,
			       sizeof(*event_hashes));
	if (revision != first_revision && event_hashes[revision - 1] == 0) {
		invariant_violated("host %u skips the revision before %llu",
				   host->number, (unsigned long long)revision);
	}
	if (event_hashes[revision] != 0 && event_hashes[revision] != hash) {
		invariant_violated(
			"host %u has a different event at revision %llu",
			host->number, (unsigned long long)revision);
	}
	event_hashes[revision] = hash;
	transactions_check_event(event);
}

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
void __wrap_watch_add(struct watch *watch, const struct event *event);
void __real_watch_add(struct watch *watch, const struct event *event);

void __wrap_watch_add(struct watch *watch, const struct event *event)
{
	if (event != NULL && !sim.host->powered_off) {
		check_event(sim.host, event);
	}
	__real_watch_add(watch, event);
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

/* ---- States ------------------------------------------------------------- */

/* Hashes the replicated records, which excludes orphans and the history. */
static uint64_t hash_all(struct store *store)
{
	struct id_list own;
	uint64_t hash = 0;
	struct walk walk;
	int family;

	CHECK(orphan_list_read_all(store, &store->newest, &own) == 0);
	for (family = 0; family < FAMILY_HISTORY; family++) {
		walk_begin(&walk, store, &store->newest, (enum family)family,
			   NULL);
		while (family != FAMILY_ORPHAN &&
		       orphan_list_skip(&own, &walk) > 0) {
			hash = XXH3_64bits_withSeed(walk.key.bytes,
						    walk.key.len,
						    hash + walk.key.len);
			hash = XXH3_64bits_withSeed(walk.value, walk.len,
						    hash + walk.len);
		}
		walk_end(&walk);
	}
	free(own.ids);
	return hash | 1;
}

void invariants_check_state(const struct sim_host *host, struct store *store)
{
	struct index_record *record = record_at(store_applied_index(store));
	uint64_t hash = hash_all(store);

	if (record->state_hash == 0) {
		record->state_hash = hash;
		return;
	}
	if (record->state_hash != hash) {
		invariant_violated(
			"host %u has a different state at index %llu",
			host->number,
			(unsigned long long)store_applied_index(store));
	}
	states++;
}

uint64_t invariants_states_compared(void)
{
	return states;
}

/* ---- Leaders ------------------------------------------------------------ */

void invariants_check_leader(const struct sim_host *host,
			     const struct consensus *c)
{
	const struct raft_configuration *list;
	uint64_t index;
	uint64_t term;
	uint64_t id;

	if (c == NULL || !core_leads(c, &term, &id)) {
		return;
	}
	leaders = grow_to(leaders, &leaders_n, term, sizeof(*leaders));
	if (leaders[term] == 0) {
		leaders[term] = id;
	} else if (leaders[term] != id) {
		invariant_violated(
			"election safety: host %u leads term %llu, too",
			host->number, (unsigned long long)term);
	}
	/* A lease may keep a committed change from being applied. */
	list = core_members(c, &index);
	note_members(list, index);
}

void invariants_init(uint64_t s)
{
	seed = s;
	states = 0;
	applied_index = 0;
	sim_disk_append_cb = appended;
	sim_apply_committed_cb = committed;
	sim_apply_applied_cb = applied;
}

void invariants_fini(void)
{
	struct version *v;
	size_t i;

	for (i = 0; i < records_n; i++) {
		while ((v = records[i].versions) != NULL) {
			records[i].versions = v->next;
			free(v);
		}
	}
	free(records);
	free(event_hashes);
	free(leaders);
	free(members);
	records = NULL;
	records_n = 0;
	event_hashes = NULL;
	event_hashes_n = 0;
	leaders = NULL;
	leaders_n = 0;
	members = NULL;
	members_n = 0;
	members_index = 0;
}
