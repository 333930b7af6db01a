/*
 * Collects the JSON document that a program writes to .txn, and converts it to
 * an encoded transaction (store/format/transaction.h).
 *
 * The kernel, shells and stdio all split a document into several writes, so its
 * end is the brace that closes the outermost object. Finding that brace needs
 * only a scan for strings and brackets; Jansson then parses the text once.
 *
 * Thread: one at a time for each document.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "store/base/err.h"

/* Leaves room for COMMAND_DATA_MAX bytes of values in base64. */
enum { TXN_DOCUMENT_MAX = 2 * 1024 * 1024 };

/* The state of the scan after `len` bytes. */
struct txn_scan {
	size_t len;
	uint64_t arrays; /* Bit 0: the innermost bracket is '['; and so on. */
	unsigned depth;
	unsigned items; /* Opening brackets and commas. */
	bool in_string;
	bool escaped;
	/* The document is complete, or no continuation can make it valid. */
	bool ended;
};

/* Starts zeroed. Restoring an earlier `scan` discards the later bytes. */
struct txn_document {
	struct txn_scan scan;
	char *text;
	size_t capacity;
};

/* Appends bytes. Errors, with `err` filled: -EFBIG. */
int txn_document_append(struct txn_document *document, const char *buf,
			size_t len, struct err *err);

/*
 * Parses a document that has ended, and encodes its comparisons, puts, deletes
 * and edits in this order. Its "claim", the unverified name of the user for
 * whom the writer acts, comes last. Errors: those of transaction_encode().
 * Owns: the caller frees *data.
 */
int txn_document_encode(const struct txn_document *document, uint8_t **data,
			size_t *len, struct err *err);

/* Frees the text and zeroes the document. */
void txn_document_clear(struct txn_document *document);

/* Returns whether the bytes are only JSON white space. */
bool txn_document_is_blank(const char *buf, size_t len);
