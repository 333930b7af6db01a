/* Finds a caller's process, ancestors, capabilities and pending signals. */
#include <errno.h>
#include <linux/capability.h>
#include <signal.h>
#include <stdlib.h>

#include "fs/proc/caller_i.h"

static void pid_job(void *data, const atomic_bool *)
{
	pid_t *pid = data;

	*pid = proc_read_pid(*pid, "Tgid:");
}

pid_t caller_pid(pid_t tid)
{
	static _Atomic pid_t last_found;
	pid_t pid = atomic_load(&last_found);

	if (tid <= 0) {
		return 0;
	}
	if (is_thread_of(tid, tid)) {
		return tid;
	}
	if (is_thread_of(pid, tid)) {
		return pid;
	}
	pid = tid;
	if (!inspect_wait(pid_job, &pid, sizeof(pid))) {
		return 0;
	}
	atomic_store(&last_found, pid);
	return pid;
}

pid_t caller_pid_or_tid(pid_t tid)
{
	const pid_t pid = caller_pid(tid);

	return pid != 0 ? pid : tid;
}

/* Appends the ancestors of the first process in the list. */
static void ancestry_job(void *data, const atomic_bool *expired)
{
	struct caller_ancestry *ancestry = data;

	while (ancestry->n < CALLER_ANCESTRY_MAX && !atomic_load(expired)) {
		pid_t parent = proc_read_pid(
			ancestry->processes[ancestry->n - 1], "PPid:");

		if (parent <= 0) {
			break;
		}
		ancestry->processes[ancestry->n++] = parent;
	}
}

void caller_get_ancestry(pid_t tid, struct caller_ancestry *out)
{
	*out = (struct caller_ancestry){.processes = {caller_pid(tid)}};
	if (out->processes[0] != 0) {
		out->n = 1;
		/* After a timeout the list holds only the process itself. */
		(void)inspect_wait(ancestry_job, out, sizeof(*out));
	}
}

/* Tests a bit of the hexadecimal mask in the line `key` of a status file. */
static bool has_bit(const char *status, const char *key, unsigned bit)
{
	const char *value = proc_find_line(status, key);

	return value != NULL && (strtoull(value, NULL, 16) & 1ULL << bit) != 0;
}

/* Capabilities held in another user namespace do not apply in the daemon's. */
static bool is_in_our_user_namespace(pid_t tid)
{
	static _Atomic uint64_t ours;

	return proc_shares_namespace(tid, "ns/user", &ours);
}

/*
 * Returns true if the thread's user namespace maps `uid`. Each line of uid_map
 * has the first ID inside, the first ID outside, and a count.
 */
static bool maps_user(pid_t tid, uid_t uid)
{
	char text[PROC_TEXT_MAX];
	unsigned long first;
	unsigned long count;
	char *at = text;

	(void)proc_read(tid, "uid_map", text); /* On error the text is empty. */
	do {
		(void)strtoul(at, &at, 10);
		first = strtoul(at, &at, 10);
		count = strtoul(at, &at, 10);
	} while (count != 0 && (uid < first || uid - first >= count));
	return count != 0;
}

bool caller_run_query(inspect_job job, struct caller_query query)
{
	return query.tid > 0 && inspect_wait(job, &query, sizeof(query)) &&
	       query.answer;
}

static void is_admin_job(void *data, const atomic_bool *)
{
	char text[PROC_TEXT_MAX];
	struct caller_query *q = data;

	q->answer = proc_read_status(q->tid, text) == 0 &&
		    has_bit(text, "CapEff:", CAP_SYS_ADMIN) &&
		    is_in_our_user_namespace(q->tid);
}

bool caller_is_admin(pid_t tid)
{
	return caller_run_query(is_admin_job,
				(struct caller_query){.tid = tid});
}

static void lacks_capability_job(void *data, const atomic_bool *)
{
	char text[PROC_TEXT_MAX];
	struct caller_query *q = data;

	q->answer = proc_read_status(q->tid, text) == 0 &&
		    (!has_bit(text, "CapEff:", q->capability) ||
		     !(is_in_our_user_namespace(q->tid) ||
		       maps_user(q->tid, q->owner)));
}

bool caller_lacks_capability(pid_t tid, unsigned capability, uid_t owner)
{
	const struct caller_query query = {
		.tid = tid, .capability = capability, .owner = owner};

	return caller_run_query(lacks_capability_job, query);
}

static void is_dying_job(void *data, const atomic_bool *)
{
	char text[PROC_TEXT_MAX];
	struct caller_query *q = data;

	if (proc_read_status(q->tid, text) != 0) {
		/* /proc may just hide the thread, so ask kill(2). */
		q->answer = kill(q->tid, 0) != 0 && errno == ESRCH;
	} else {
		q->answer = has_bit(text, "SigPnd:", SIGKILL - 1) ||
			    has_bit(text, "ShdPnd:", SIGKILL - 1);
	}
}

bool caller_is_dying(pid_t tid)
{
	return caller_run_query(is_dying_job,
				(struct caller_query){.tid = tid});
}
