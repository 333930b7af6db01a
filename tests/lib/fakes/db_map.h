/* What store/db/db.h has no word for; see db_map.c. */
#pragma once

#include <stdint.h>

/* A hash of what is in the batch that was written last, in any order. */
uint64_t db_map_written(void);
