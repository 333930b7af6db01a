/*
 * What the fake database in db_map.c offers beyond store/db/db.h.
 */
#pragma once

#include <stdint.h>

/*
 * Returns an order-independent hash of the last written batch, without the
 * history, which is not replicated.
 */
uint64_t db_map_written(void);

/*
 * Makes one db_get() or db_iter_next() fail with -EBADMSG. The next such call
 * has the number 1. With 0, none fails.
 */
void db_map_fail_read(unsigned number);
/* Returns false if that call has already been made. */
bool db_map_cancel_failure(void);
