/* The kinds of problems; see problem.h. huffleraft-status(7) lists them. */
#include "store/base/problem.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "store/store.h"

#define READ_LOG                                                               \
	"read the daemon's log, and see .health in huffleraft-status(7)"
#define WAIT      "wait; if this lasts, read the daemon's log"
#define RECONNECT "start or reconnect the unreachable voters"
#define REPLACE   "run huffctl leave --force, and then huffctl join --replace"
#define DISKS     "check the disks and the load of the members"
#define SPACE     "free disk space, or remove files from the mount"

static const struct {
	const char *keyword;
	enum problem_impact impact;
	const char *remedy;
} kinds[PROBLEM_KINDS] = {
	[PROBLEM_NONE] = {"", PROBLEM_REPORTED, READ_LOG},
	[PROBLEM_STARTING] = {"starting", PROBLEM_UNREADY, WAIT},
	[PROBLEM_UNJOINED] =
		{"unjoined", PROBLEM_UNREADY,
		 "start the nodes that it waits for, if they are not running"},
	[PROBLEM_REMOVED] =
		{"removed", PROBLEM_UNREADY,
		 "run huffctl leave, after which this machine can join again"},
	[PROBLEM_UPGRADE_REQUIRED] =
		{"upgrade-required", PROBLEM_UNREADY,
		 "install the version that the other members run"},
	[PROBLEM_REPAIRING] = {"repairing", PROBLEM_UNREADY, WAIT},
	[PROBLEM_FAILED] = {"failed", PROBLEM_RESTART, READ_LOG},
	[PROBLEM_DAMAGED] = {"damaged", PROBLEM_RESTART, READ_LOG},
	[PROBLEM_ROLLED_BACK] = {"rolled-back", PROBLEM_UNREADY, REPLACE},
	[PROBLEM_DUPLICATE_ID] = {"duplicate-id", PROBLEM_UNREADY,
				  "stop the copy and empty its data directory"},
	[PROBLEM_DIVERGED] = {"diverged", PROBLEM_UNREADY, REPLACE},
	[PROBLEM_SUPERSEDED] = {"superseded", PROBLEM_UNREADY,
				"stop this node, move its data directory aside "
				"and start it again"},
	[PROBLEM_DATA_MISSING] = {"data-missing", PROBLEM_UNREADY, READ_LOG},
	[PROBLEM_OTHER_CLUSTER] = {"other-cluster", PROBLEM_UNREADY, READ_LOG},
	[PROBLEM_OTHER_CLUSTER_SEEN] = {"other-cluster", PROBLEM_REPORTED,
					READ_LOG},
	[PROBLEM_NO_LEADER] = {"no-leader", PROBLEM_UNREADY, RECONNECT},
	[PROBLEM_NO_QUORUM] = {"no-quorum", PROBLEM_UNREADY, RECONNECT},
	[PROBLEM_STALE_READS] =
		{"stale-reads", PROBLEM_UNREADY,
		 "this ends when the node has a quorum and has caught up"},
	[PROBLEM_CATCHING_UP] = {"catching-up", PROBLEM_UNREADY, WAIT},
	[PROBLEM_SNAPSHOT_REJECTED] = {"snapshot-rejected", PROBLEM_UNREADY,
				       READ_LOG},
	[PROBLEM_STALLED] = {"stalled", PROBLEM_UNREADY, DISKS},
	[PROBLEM_NO_SESSION] = {"no-session", PROBLEM_UNREADY, WAIT},
	/* All nodes report these two, and still serve reads and removals. */
	[PROBLEM_CLUSTER_FULL] = {"cluster-full", PROBLEM_REPORTED, SPACE},
	[PROBLEM_QUOTA] =
		{"quota", PROBLEM_REPORTED,
		 "remove files, or raise the limit with huffctl config set"},
	[PROBLEM_DISK_FULL] = {"disk-full", PROBLEM_UNREADY, SPACE},
	[PROBLEM_SLOW_DISK] = {"slow-disk", PROBLEM_UNREADY, DISKS},
	[PROBLEM_BLOCKED] = {"blocked", PROBLEM_UNREADY, DISKS},
	[PROBLEM_STUCK] = {"blocked", PROBLEM_RESTART, "restart the daemon"},
	[PROBLEM_UNMOUNTED] = {"unmounted", PROBLEM_RESTART,
			       "restart the daemon"},
	[PROBLEM_CACHE_STALE] = {"cache-stale", PROBLEM_UNREADY, READ_LOG},
	/*
	 * These two need not fail a probe: a node that cannot connect because
	 * of them also reports that it has no leader.
	 */
	[PROBLEM_CREDENTIALS_KEPT] =
		{"credentials-kept", PROBLEM_REPORTED,
		 "correct the file before the daemon restarts; until then it "
		 "uses its previous credentials"},
	[PROBLEM_CERTIFICATE_INVALID] =
		{"certificate-invalid", PROBLEM_REPORTED,
		 "check the clock, and install a valid certificate for clients "
		 "and servers whose CA is in --trusted-ca-file"},
	[PROBLEM_HISTORY_FULL] =
		{"history-full", PROBLEM_REPORTED,
		 "remove a named point with rmdir, or raise history-bytes "
		 "with huffctl config set"},
	[PROBLEM_HISTORY_INCONSISTENT] =
		{"history-inconsistent", PROBLEM_REPORTED,
		 "take a backup, and replace this node before its disk fills; "
		 "if no member is healthy, restore the backup"},
	[PROBLEM_MEMBER_DIFFERS] =
		{"member-differs", PROBLEM_REPORTED,
		 "first save the files of the member that differs from the rest, "
		 "since it may alone have acknowledged writes: copy .stale from "
		 "its mount; then follow the advice of huffctl check --cluster"},
	[PROBLEM_OUTVOTED] = {"member-differs", PROBLEM_UNREADY, READ_LOG},
	[PROBLEM_CHECK_FAILED] =
		{"check-failed", PROBLEM_REPORTED,
		 "check this node's disk; if another member is healthy, stop "
		 "this node, move db-* out of its data directory, and start it; "
		 "otherwise stop it, save its files with huffctl export, and "
		 "restore a backup"},
	[PROBLEM_ADDRESS_MISSING] = {"address-missing", PROBLEM_UNREADY,
				     READ_LOG},
	[PROBLEM_ADDRESS_MISSING_ALONE] = {"address-missing", PROBLEM_REPORTED,
					   READ_LOG},
};

const struct problem_loss problem_losses[PROBLEM_LOSSES] = {
	[HISTORY_LOSS_NONE] = {"none", "", ""},
	[HISTORY_LOSS_BUSY] =
		{"busy", "old changes of busy files filled the history",
		 "Other files lost nothing. To keep more, raise history-bytes "
		 "with huffctl config set."},
	[HISTORY_LOSS_SIZE] =
		{"size", "the history reached its size limit",
		 "Remove named points, or use huffctl config set to raise "
		 "history-bytes or lower history-retention."},
	[HISTORY_LOSS_DISK] =
		{"disk", "the disk is nearly full",
		 "Free disk space. Another member may keep more."},
	[HISTORY_LOSS_SNAPSHOT] =
		{"snapshot",
		 "a snapshot was cut to fit this node's disk, or came from a member whose disk was nearly full",
		 "Check the disks with huffctl doctor on each member. Another member may keep more."},
	[HISTORY_LOSS_TRUNCATION] =
		{"truncation",
		 "more than 128 MiB of a file were truncated at once",
		 "Only that file lost its past. Remove or rename such a file instead."},
};

void problem_set(struct problem *p, enum problem_kind kind, const char *format,
		 ...)
{
	va_list args;

	p->kind = kind;
	p->outlook = PROBLEM_UNCERTAIN;
	p->advice[0] = '\0';
	va_start(args, format);
	(void)vsnprintf(p->detail, sizeof(p->detail), format, args);
	va_end(args);
}

void problem_append(struct problem *p, const char *format, ...)
{
	const size_t len = strlen(p->detail);
	va_list args;

	va_start(args, format);
	(void)vsnprintf(p->detail + len, sizeof(p->detail) - len, format, args);
	va_end(args);
}

void problem_advise(struct problem *p, const char *format, ...)
{
	va_list args;

	va_start(args, format);
	(void)vsnprintf(p->advice, sizeof(p->advice), format, args);
	va_end(args);
}

const char *problem_keyword(enum problem_kind kind)
{
	return kinds[kind].keyword;
}

enum problem_impact problem_impact(enum problem_kind kind)
{
	return kinds[kind].impact;
}

const char *problem_remedy(const struct problem *p)
{
	return p->advice[0] != '\0' ? p->advice : kinds[p->kind].remedy;
}

enum problem_kind problem_kind_of(const char *line)
{
	const size_t len = strcspn(line, ":");

	for (unsigned kind = 0; kind < PROBLEM_KINDS; kind++) {
		if (strlen(kinds[kind].keyword) == len &&
		    memcmp(kinds[kind].keyword, line, len) == 0) {
			return (enum problem_kind)kind;
		}
	}
	return PROBLEM_NONE;
}
