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
