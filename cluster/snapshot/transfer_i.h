/*
 * What both sides of a transfer share; private to transfer.c, which sends, and
 * arrival.c, which receives.
 */
#pragma once

#include "cluster/snapshot/send.h"

/* The work's data is the transfer. */
void transfer_queue_work(struct transfer *t, uv_work_t *work,
			 uv_work_cb work_cb, uv_after_work_cb done_cb);

/* arrival.c */
void arrival_init(struct transfer *t) ON_LOOP;
void arrival_stop(struct transfer *t) ON_LOOP;
/* See transfer_message(); all but ACK. */
int arrival_message(struct transfer *t, const struct peer *peer,
		    const struct wire_message *m) ON_LOOP;
void arrival_lost(struct transfer *t, uint64_t peer) ON_LOOP;
