/* The rule for COMMAND_TRANSACTION. */
#include <errno.h>

#include "store/fsm/rules.h"

int transaction_apply(struct txn *txn, const struct command *cmd,
		      struct command_result *out)
{
	(void)txn;
	(void)cmd;
	return refuse(out, -EOPNOTSUPP);
}
