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

int expiry_check(const struct txn *txn, const struct inode *inode,
		 bool ephemeral, struct command_result *out)
{
	(void)txn;
	(void)inode;
	(void)ephemeral;
	return refuse(out, -EOPNOTSUPP);
}

int expiry_put(struct txn *txn, uint64_t ino, uint64_t ttl_ms, uint64_t session)
{
	(void)txn;
	(void)ino;
	CHECK(ttl_ms == 0 && session == 0);
	return 0;
}

void expiry_renew(struct txn *txn, uint64_t ino)
{
	(void)txn;
	(void)ino;
}
