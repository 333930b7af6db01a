/*
 * Implements cause.h. The leader refuses a request with a bare error number,
 * which can have several causes. This node tells them apart by what it knows of
 * the members and the limits.
 */
#include "fs/control/cause.h"

#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "fs/control/control.h"
#include "store/base/check.h"

struct search {
	const struct failed_call *call;
	const struct node_status *status;
	const struct node_member *members;
	unsigned n;
	char *out;
};

/* The nodes give these error numbers the meanings in huffleraft-protocol(7). */
struct cause cause_of_member_error(int error)
{
	static const struct {
		int number;
		struct cause cause;
	} causes[] = {
		{0, {"", ""}},
		{ENOTEMPTY,
		 {"Has no data of this cluster",
		  "stop that node, and then run huffctl member remove"}},
		{ESTALE,
		 {"Another node has its address", "run huffctl member remove"}},
		{ENOTRECOVERABLE, {"Rolled back", "run huffctl doctor there"}},
		{EHOSTDOWN, {"Quarantined", "run huffctl doctor there"}},
		{EKEYREJECTED,
		 {"Credentials rejected", "compare huffctl doctor there"}},
		{EPROTONOSUPPORT,
		 {"Incompatible release", "upgrade the older node"}},
		{EPROTO, {"Speaks another protocol", "check its address"}},
		{ENOTUNIQ, {"Knows a clone of this node", "stop the clone"}},
		{EADDRINUSE, {"Knows a clone of this node", "stop the clone"}},
		{EIDRM, {"Says that this node was removed", ""}},
		{EAGAIN, {"Starting", ""}},
		{EALREADY, {"Connecting", ""}},
		{ENXIO, {"Name lookup failed", ""}},
	};

	for (size_t i = 0; i < ARRAY_SIZE(causes); i++) {
		if (causes[i].number == -error) {
			return causes[i].cause;
		}
	}
	return (struct cause){strerror(-error), ""};
}

static __attribute__((format(printf, 2, 3))) bool say(const struct search *s,
						      const char *format, ...)
{
	va_list args;

	va_start(args, format);
	(void)vsnprintf(s->out, CAUSE_MAX, format, args);
	va_end(args);
	return true;
}

static const char *label(const struct node_member *member)
{
	return member->name[0] == '\0' ? member->address : member->name;
}

/* ---- Space ------------------------------------------------------------ */

static bool may_exceed(const struct node_quota *quota, uint64_t bytes)
{
	return quota->bytes_max != 0 && quota->bytes + bytes > quota->bytes_max;
}

/* Of the control files, only .txn takes space in the tree. */
static bool is_transaction(const struct failed_call *call)
{
	return call->ino >= CONTROL_INO_MIN;
}

static bool is_out_of_inodes(const struct search *s)
{
	const struct node_quota *quota = &s->status->quota;
	const struct failed_call *call = s->call;

	/* A transaction may need many inodes. */
	if (is_transaction(call)) {
		return quota->inodes_max != 0 &&
		       (quota->inodes_exhausted ||
			!may_exceed(quota, COMMAND_DATA_MAX));
	}
	return quota->inodes_exhausted &&
	       (quota->bytes_max == 0 || call->name != NULL ||
		call->verb == VERB_CLOSE);
}

/*
 * Returns a voter whose disk is full, or NULL. Prefers the leader, because its
 * full disk is enough to block writes.
 */
static const struct node_member *find_full(const struct search *s)
{
	const struct node_member *found = NULL;

	for (unsigned i = 0; i < s->n; i++) {
		const struct node_member *m = &s->members[i];

		if (m->voter && m->disk_full && (found == NULL || m->leader)) {
			found = m;
		}
	}
	return found;
}

static bool explain_space(const struct search *s)
{
	const struct node_quota *quota = &s->status->quota;
	const struct node_member *full = find_full(s);

	if (s->status->disk_full) {
		return say(
			s,
			"not applied: this node's disk is full, with %" PRIu64
			" bytes free; free space on it, and check df -i",
			s->status->disk_free_bytes);
	}
	if (s->status->cluster_full && full != NULL) {
		return say(s,
			   "not applied: the disk of %s is full; free space "
			   "there",
			   label(full));
	}
	if (s->call->verb == VERB_SETXATTR &&
	    !may_exceed(quota, COMMAND_XATTR_MAX + COMMAND_NAME_MAX)) {
		return say(s,
			   "not applied: the names of the file's extended "
			   "attributes would exceed %d bytes; remove some",
			   STORE_XATTR_LIST_MAX);
	}
	if (s->call->verb != VERB_SETXATTR && is_out_of_inodes(s)) {
		return say(s,
			   "not applied: --max-inodes would be exceeded, with "
			   "%" PRIu64 " of %" PRIu64
			   " in use; remove files, or "
			   "raise it with huffctl config set max-inodes N",
			   quota->inodes, quota->inodes_max);
	}
	if (quota->bytes_max != 0) {
		return say(s,
			   "not applied: --quota-bytes would be exceeded, with "
			   "%" PRIu64 " of %" PRIu64 " bytes in use; remove "
			   "files, or raise it with huffctl config set "
			   "quota-bytes SIZE",
			   quota->bytes, quota->bytes_max);
	}
	return say(s, "not applied: another member's disk is full; see huffctl "
		      "member list");
}

/* ---- Members ---------------------------------------------------------- */

/* Counts the members that the call names, and sets *out to the last one. */
static unsigned find_target(const struct search *s,
			    const struct node_member **out)
{
	const char *name = s->call->name != NULL ? s->call->name : "";
	const char *learner = control_learner_address(name);
	unsigned found = 0;

	if (learner != NULL) {
		name = learner;
	}
	*out = NULL;
	for (unsigned i = 0; name[0] != '\0' && i < s->n; i++) {
		const struct node_member *m = &s->members[i];
		char id[17];

		(void)snprintf(id, sizeof(id), "%016" PRIx64, m->id);
		if (strcmp(name, m->address) == 0 ||
		    strcmp(name, m->name) == 0 || strcmp(name, id) == 0) {
			*out = m;
			found++;
		}
	}
	return found;
}

/*
 * Returns true if the member is still being added. A new learner has its role
 * at once, so it is recognised by its match index, which is 0 until its
 * snapshot is installed.
 */
static bool is_joining(const struct node_member *m)
{
	if (!m->learner) {
		return !m->voter;
	}
	return m->match == 0 && m->last_contact_ms >= 0 &&
	       m->last_contact_ms < NODE_JOIN_STALLED_MS;
}

/* Names the newest joining member, because the leader adds one at a time. */
static bool explain_busy_leader(const struct search *s)
{
	for (unsigned i = s->n; i-- > 0;) {
		const struct node_member *m = &s->members[i];

		if (is_joining(m)) {
			return say(
				s,
				"not applied: another membership change is "
				"in progress: the %s %s is catching up; try "
				"again later, or stop that node and wait %d s",
				m->learner ? "learner" : "standby", label(m),
				NODE_JOIN_STALLED_MS / 1000);
		}
	}
	return false;
}

static bool explain_refused_removal(const struct search *s,
				    const struct node_member *target)
{
	const struct node_member *down = NULL;
	unsigned reachable = 0;
	unsigned voters = 0;

	for (unsigned i = 0; i < s->n; i++) {
		const struct node_member *m = &s->members[i];

		if (m->voter && m != target) {
			voters++;
			reachable += m->reachable ? 1 : 0;
			if (!m->reachable) {
				down = m;
			}
		}
	}
	if (voters == 0) {
		return say(s,
			   "not applied: %s is the only voter; add another "
			   "one first",
			   label(target));
	}
	if (down != NULL && reachable <= voters / 2) {
		return say(s,
			   "not applied: without %s there would be no quorum, "
			   "with %u of %u voters reachable; first start %s, or "
			   "stop it for good and run huffctl member remove %s",
			   label(target), reachable, voters, label(down),
			   label(down));
	}
	if (explain_busy_leader(s)) {
		return true;
	}
	return target->leader &&
	       say(s, "not applied: the leader could not step down; try again");
}

static bool explain_bad_target(const struct search *s, unsigned found,
			       const struct node_member *target)
{
	if (found > 1) {
		return say(s,
			   "several members have this name; use the address");
	}
	if (target == NULL) {
		return say(s,
			   "no member has this name; see huffctl member list");
	}
	if (s->call->verb == VERB_TRANSFER && target->witness &&
	    target->voter) {
		return say(
			s,
			"%s is a witness; upgrade all members to let it lead",
			label(target));
	}
	return s->call->verb == VERB_TRANSFER && !target->voter &&
	       say(s, "%s does not vote; only a voter can lead", label(target));
}

static bool explain_change(const struct search *s)
{
	const enum verb verb = s->call->verb;
	const int rv = s->call->status;
	const struct node_member *target;
	const unsigned found = find_target(s, &target);

	if (rv == -EINVAL) {
		return explain_bad_target(s, found, target);
	}
	if (rv == -EBUSY) {
		return verb == VERB_LEAVE && target != NULL
			       ? explain_refused_removal(s, target)
			       : explain_busy_leader(s);
	}
	return verb == VERB_TRANSFER && rv == -EAGAIN && target != NULL &&
	       !target->reachable &&
	       say(s, "that member did not become leader: it is unreachable; "
		      "see huffctl member list");
}

bool cause_find(const struct failed_call *call,
		const struct node_status *status,
		const struct node_member *members, unsigned n,
		char out[CAUSE_MAX])
{
	const struct search s = {call, status, members, n, out};

	if (call->status == -ENOSPC) {
		return explain_space(&s);
	}
	if (call->status == -ETIMEDOUT && call->verb == VERB_JOIN &&
	    status->has_quorum) {
		return say(&s, "that node did not respond in time; check the "
			       "firewall and its log");
	}
	if (call->status == -EKEYREJECTED && !status->has_certificate) {
		return say(&s,
			   "that node does not share the cluster token; give "
			   "both nodes the same --cluster-token-file");
	}
	if (call->status == -ENOMEDIUM && status->state == NODE_REMOVED) {
		return say(&s,
			   "this node has no copy of the cluster's files: it "
			   "was removed from the cluster");
	}
	if (call->status == -EBUSY &&
	    (call->verb == VERB_JOIN || call->verb == VERB_UPGRADE)) {
		return explain_busy_leader(&s);
	}
	return (call->verb == VERB_LEAVE || call->verb == VERB_TRANSFER ||
		call->verb == VERB_PROMOTE) &&
	       explain_change(&s);
}
