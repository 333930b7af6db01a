/* Clones a closed store. Thread: any but the loop. */
#include "store/state/store_i.h"

int store_clone(const char *from, const char *to, enum store_clone how,
		struct err *err)
{
	return db_clone(from, to, how == STORE_CLONE_TEMPORARY, err);
}
