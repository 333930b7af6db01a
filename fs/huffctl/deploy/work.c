/* Handles the entries of the work directory; see work.h. */
#include "fs/huffctl/deploy/work.h"

#include <ftw.h>
#include <stdio.h>
#include <unistd.h>

#include "fs/huffctl/deploy/deployment.h"
#include "store/base/check.h"
#include "store/base/file.h"

enum { OPEN_DIRECTORIES = 16 };

bool work_has(const char *name)
{
	return access(name, F_OK) == 0;
}

void work_rename(const struct deployment *d, const char *from, const char *to)
{
	step_must_syscall(rename(from, to), "write to", d->work);
}

void work_sync(const struct deployment *d)
{
	step_must_errno(file_sync_parent("./" WORK_LOCK), "sync", d->work);
}

static int remove_one(const char *path, const struct stat *st, int type,
		      struct FTW *at)
{
	(void)st;
	(void)type;
	(void)at;
	return remove(path);
}

void remove_tree(const char *path)
{
	(void)nftw(path, remove_one, OPEN_DIRECTORIES, FTW_DEPTH | FTW_PHYS);
}

bool work_erase(const struct deployment *d)
{
	static const char *const names[] = {
		WORK_OFFER,     WORK_OFFER ".tmp", WORK_BASE,    WORK_NEW,
		WORK_STAGE,     WORK_TRIAL,        WORK_RESERVE, WORK_RELOAD,
		WORK_CANDIDATE, WORK_LOCK};

	for (size_t i = 0; i < ARRAY_SIZE(names); i++) {
		remove_tree(names[i]);
	}
	(void)rmdir(WORK_SAVED);
	return rmdir(d->work) == 0;
}
