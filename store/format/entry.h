/*
 * A reference-counted Raft log entry in memory.
 *
 * An entry is immutable once shared. The Raft core, the log writer, the apply
 * thread and the senders each hold a reference. A COMMAND entry holds a batch
 * (command.h), a BARRIER entry is empty, and a CHANGE entry holds a Raft
 * configuration, which store/ treats as opaque. Thread: any.
 */
#pragma once

#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

enum {
	/* Enough for one write(2) of 1 MiB and its headers. */
	ENTRY_LEN_MAX = 1024 * 1024 + 64 * 1024,
};

/* The values are part of the disk and wire formats. */
enum entry_type {
	ENTRY_COMMAND = 1,
	ENTRY_BARRIER = 2,
	ENTRY_CHANGE = 3,
};

struct entry {
	atomic_uint refs;
	enum entry_type type;
	uint64_t index;
	uint64_t term;
	uint32_t len; /* Bytes of data, at most ENTRY_LEN_MAX. */
	uint8_t data[] __attribute__((counted_by(len)));
};

/* Allocates an entry with one reference. The caller fills it in. */
struct entry *entry_new(enum entry_type type, uint32_t len);

/* Takes another reference and returns the entry. */
struct entry *entry_ref(struct entry *entry);

/* Releases a reference. Accepts NULL. */
void entry_unref(struct entry *entry);
