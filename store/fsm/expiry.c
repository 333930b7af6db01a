/* The rules for files that expire. */
#include <errno.h>

#include "store/fsm/rules.h"

int expiry_set(struct txn *txn, const struct command *cmd,
	       struct command_result *out)
{
	(void)txn;
	(void)cmd;
	return refuse(out, -EOPNOTSUPP);
}

int expiry_expire(struct txn *txn, const struct command *cmd,
		  struct command_result *out)
{
	(void)txn;
	(void)cmd;
	return refuse(out, -EOPNOTSUPP);
}
