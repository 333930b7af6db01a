/*
 * huffctl, the administration tool: its command line. A command works on a
 * running node through the control files of its mount (online/), or on the data
 * directory of a stopped node (offline/). The tables `subcommands` and
 * `options` drive the parser and the help, and through the help the bash
 * completion.
 *
 * huffctl links neither libuv nor libraft, because it must work where a node
 * cannot run. An error prints one line on stderr and exits with a status from
 * enum err_exit.
 */
#include <errno.h>
#include <getopt.h>
#include <limits.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "fs/config/option_table.h"
#include "fs/huffctl/commands.h"
#include "fs/huffctl/online/local.h"
#include "fs/huffctl/online/mount.h"
#include "fs/huffctl/online/path.h"
#include "fs/huffctl/online/stream.h"
#include "fs/huffctl/output.h"
#include "store/base/check.h"
#include "store/format/value.h"

#define OPTION_DATA_DIR  (1ULL << 0)
#define OPTION_MOUNT     (1ULL << 1)
#define OPTION_JSON      (1ULL << 2)
#define OPTION_LEARNER   (1ULL << 3)
#define OPTION_WATCH     (1ULL << 4)
#define OPTION_YES       (1ULL << 5)
#define OPTION_FROM      (1ULL << 6)
#define OPTION_IF_REV    (1ULL << 7)
#define OPTION_TTL       (1ULL << 8)
#define OPTION_EPHEMERAL (1ULL << 9)
#define OPTION_COMMAND   (1ULL << 10) /* The words after "--" are a program. */
#define OPTION_PATH      (1ULL << 11) /* path_resolve() selects the mount. */
#define OPTION_WAIT      (1ULL << 12)
#define OPTION_KEEP      (1ULL << 13)
#define OPTION_CONFIG    (1ULL << 14)
#define OPTION_LISTEN    (1ULL << 15)
#define OPTION_WITNESS   (1ULL << 16)
#define OPTION_DELETE    (1ULL << 17)
#define OPTION_DRY_RUN   (1ULL << 18)
#define OPTION_ATOMIC    (1ULL << 19)
#define OPTION_SINCE     (1ULL << 20)
#define OPTION_COUNT     (1ULL << 21)
#define OPTION_PATCH     (1ULL << 22)
#define OPTION_UNTIL     (1ULL << 40)
#define OPTION_SUMMARY   (1ULL << 41)
#define OPTION_TO        (1ULL << 23)
#define OPTION_BEFORE    (1ULL << 24)
#define OPTION_CLUSTER   (1ULL << 25) /* Selects one of two commands. */
#define OPTION_FORCE     (1ULL << 26)
#define OPTION_PARTIAL   (1ULL << 27)
#define OPTION_USER      (1ULL << 44)
#define OPTION_NODE      (1ULL << 45)
#define OPTION_TOUCH     (1ULL << 28)
#define OPTION_REPLACE   (1ULL << 29)
#define OPTION_RESTORE   (1ULL << 30)
#define OPTION_NO_WAIT   (1ULL << 31)
/* The command also works on a witness. */
#define OPTION_ANY_NODE (OPTION_MOUNT | OPTION_CONFIG)
/* What import and revert share. */
#define OPTION_PLAN                                                            \
	(OPTION_MOUNT | OPTION_PATH | OPTION_DRY_RUN | OPTION_FORCE |          \
	 OPTION_TOUCH | OPTION_REPLACE)
#define OPTION_REQUIRED (OPTION_TO | OPTION_BEFORE | OPTION_CLUSTER)
#define OPTION_PLACES   (OPTION_DATA_DIR | OPTION_MOUNT)
/* Setting up a node takes both places, and needs neither. */
#define OPTION_SETUP (OPTION_PLACES | OPTION_CONFIG | OPTION_LISTEN)

enum { WORDS_MAX = 5, SYNOPSIS_WIDTH = 34, OPTION_WIDTH = 17 };

/* The type of an option's field in struct arguments. */
enum kind {
	VALUE_FLAG,     /* bool */
	VALUE_DIR,      /* const char * */
	VALUE_FILE,     /* const char * */
	VALUE_ADDRESS,  /* const char * */
	VALUE_NAME,     /* const char * */
	VALUE_TIME,     /* const char *, which parse_ttl() accepts */
	VALUE_WHEN,     /* const char *, for past_parse() */
	VALUE_REVISION, /* int64_t */
	VALUE_COUNT,    /* int64_t, at least 1 */
};

/* How the help shows the value. */
static const char *const value_names[] = {
	[VALUE_FLAG] = "",
	[VALUE_DIR] = " DIR",
	[VALUE_TIME] = " TIME",
	[VALUE_WHEN] = " WHEN",
	[VALUE_REVISION] = " REVISION",
	[VALUE_COUNT] = " N",
	[VALUE_NAME] = " NAME",
	[VALUE_FILE] = " FILE",
	[VALUE_ADDRESS] = " ADDRESS",
};

/* With "-", options may follow words even under POSIXLY_CORRECT. */
#define LETTERS     "-:hn:pV"

#define FIELD(name) offsetof(struct arguments, name)

static const struct option_row {
	const char *name;
	char letter; /* Or 0. It must also be in LETTERS. */
	uint64_t bit;
	enum kind kind;
	size_t offset;
	const char *summary; /* At most 55 columns. */
} options[] = {
	{"data-dir", 0, OPTION_DATA_DIR, VALUE_DIR, FIELD(data_dir),
	 "the node's data directory"},
	{"mount", 0, OPTION_MOUNT, VALUE_DIR, FIELD(mount),
	 "the node's mount point, if there are several"},
	{"config", 0, OPTION_CONFIG, VALUE_FILE, FIELD(config),
	 "the node's configuration; a new node goes beside it"},
	{"listen", 0, OPTION_LISTEN, VALUE_ADDRESS, FIELD(listen),
	 "this machine's address, as HOST or HOST:PORT"},
	{"restore", 0, OPTION_RESTORE, VALUE_FILE, FIELD(restore),
	 "start with the files of this backup"},
	{"json", 0, OPTION_JSON, VALUE_FLAG, FIELD(json), "print JSON"},
	{"learner", 0, OPTION_LEARNER, VALUE_FLAG, FIELD(learner),
	 "add a member that does not vote"},
	{"witness", 0, OPTION_WITNESS, VALUE_FLAG, FIELD(witness),
	 "add a voter that has no mount"},
	{"watch", 0, OPTION_WATCH, VALUE_FLAG, FIELD(watch),
	 "print the status every second"},
	{"yes", 0, OPTION_YES, VALUE_FLAG, FIELD(yes),
	 "do not ask for confirmation"},
	{"wait", 0, OPTION_WAIT, VALUE_FLAG, FIELD(wait),
	 "wait for the daemon and a quorum at the start"},
	{"no-wait", 0, OPTION_NO_WAIT, VALUE_FLAG, FIELD(no_wait),
	 "exit with 75 if the lock is held"},
	{"from", 0, OPTION_FROM, VALUE_REVISION, FIELD(from),
	 "start with the event of this revision"},
	{"if-rev", 0, OPTION_IF_REV, VALUE_REVISION, FIELD(if_rev),
	 "only if the file has this revision (0: does not exist)"},
	{"ttl", 0, OPTION_TTL, VALUE_TIME, FIELD(ttl),
	 "remove the file after this time, such as 30s"},
	{"ephemeral", 0, OPTION_EPHEMERAL, VALUE_FLAG, FIELD(ephemeral),
	 "remove the file when this node's session ends"},
	{"keep", 0, OPTION_KEEP, VALUE_COUNT, FIELD(keep),
	 "the number of backups to keep (default 7)"},
	{"delete", 0, OPTION_DELETE, VALUE_FLAG, FIELD(deletes),
	 "also remove what the source lacks"},
	{"dry-run", 0, OPTION_DRY_RUN, VALUE_FLAG, FIELD(dry_run),
	 "only list the changes"},
	{"atomic", 0, OPTION_ATOMIC, VALUE_FLAG, FIELD(atomic),
	 "apply all changes in one transaction, or none"},
	{"force", 0, OPTION_FORCE, VALUE_FLAG, FIELD(force),
	 "go on despite locks, or the other checks of leave"},
	{"touch", 0, OPTION_TOUCH, VALUE_FLAG, FIELD(touches),
	 "give changed files the current time"},
	{"replace", 0, OPTION_REPLACE, VALUE_FLAG, FIELD(replaces),
	 "give changed files new inodes; join: replace a member"},
	{"partial", 0, OPTION_PARTIAL, VALUE_FLAG, FIELD(partial),
	 "leave the files whose old contents are gone"},
	{"since", 0, OPTION_SINCE, VALUE_WHEN, FIELD(when),
	 "only changes after this revision, time or named point"},
	{"until", 0, OPTION_UNTIL, VALUE_WHEN, FIELD(until),
	 "only changes up to this revision, time or named point"},
	{"summary", 0, OPTION_SUMMARY, VALUE_FLAG, FIELD(summary),
	 "one line for each burst of changes, or busy file"},
	{"max-count", 'n', OPTION_COUNT, VALUE_COUNT, FIELD(count),
	 "only the newest N changes"},
	{"patch", 'p', OPTION_PATCH, VALUE_FLAG, FIELD(patch),
	 "also print a unified diff of each changed file"},
	{"to", 0, OPTION_TO, VALUE_WHEN, FIELD(when),
	 "the revision, time or named point to return to"},
	{"user", 0, OPTION_USER, VALUE_NAME, FIELD(user),
	 "only the changes of this user, by name or ID"},
	{"node", 0, OPTION_NODE, VALUE_NAME, FIELD(node),
	 "only the changes that were made on this member"},
	{"before", 0, OPTION_BEFORE, VALUE_WHEN, FIELD(when),
	 "the oldest revision, time or named point to keep"},
	{"cluster", 0, OPTION_CLUSTER, VALUE_FLAG, FIELD(cluster),
	 "compare the running members"},
};

static const struct subcommand {
	const char *name;    /* One or two words. */
	const char *operand; /* "FILE", "[MEMBER]", "FILE [PATH]" or NULL. */
	uint64_t options;
	int (*run)(const struct arguments *args); /* Returns the exit status. */
	const char *summary;                      /* At most 44 columns. */
	const char *help; /* A few lines, an empty one, and an example. */
} subcommands[] = {
	{"init", NULL, OPTION_SETUP | OPTION_RESTORE | OPTION_YES, init_run,
	 "create a cluster, and print its invitation",
	 "Writes a token and a configuration, creates a cluster of one node,\n"
	 "starts the service, and prints the line to run on the other machines.\n"
	 "It never overwrites a configuration or data.\n"
	 "\n"
	 "  # huffctl init --listen 10.0.0.1\n"},
	{"join", NULL,
	 OPTION_SETUP | OPTION_LEARNER | OPTION_WITNESS | OPTION_REPLACE,
	 join_run, "join with the invitation on stdin",
	 "Sets up this machine like init, and returns when the node has caught up.\n"
	 "A failed or interrupted join can be repeated. With --replace, it first\n"
	 "removes the dead member that has this machine's address.\n"
	 "\n"
	 "  # echo INVITATION | huffctl join\n"},
	{"leave", NULL,
	 OPTION_PLACES | OPTION_CONFIG | OPTION_YES | OPTION_FORCE, leave_run,
	 "take this machine out, and delete its data",
	 "Removes this member, stops its service, and deletes its data, token and\n"
	 "configuration. It says what it will do, and asks. Without --force, it\n"
	 "refuses to cost the cluster its quorum, its files or a lock.\n"
	 "\n"
	 "  # huffctl leave\n"},
	{"invite", NULL, OPTION_ANY_NODE, invite_run,
	 "print the line that adds a machine",
	 "The line holds the cluster's token, so keep it secret. Only root and the\n"
	 "daemon's user can print it.\n"
	 "\n"
	 "  # huffctl invite | ssh root@10.0.0.4 huffctl join\n"},
	{"status", NULL, OPTION_ANY_NODE | OPTION_JSON | OPTION_WATCH,
	 status_show, "show the cluster and its members",
	 "Shows this node's state, the leader, the quorum and the members.\n"
	 "It needs no quorum, and exits with 0 whatever the state is.\n"
	 "\n"
	 "  $ huffctl status --watch\n"},
	{"doctor", NULL, OPTION_ANY_NODE | OPTION_JSON, doctor_run,
	 "look for problems and name their remedies",
	 "Examines the quorum, disks, network, clocks and settings, and gives\n"
	 "a remedy for each problem. Exits with 1 after a warning or an error.\n"
	 "If the node is down, it says why.\n"
	 "\n"
	 "  $ huffctl doctor\n"},
	{"check", NULL, OPTION_MOUNT | OPTION_CLUSTER, tree_check_run,
	 "check that all members have the same tree",
	 "Makes every member hash its tree at one revision, while writes go on.\n"
	 "Exits with 4 if a member differs, and with 75 if one does not answer.\n"
	 "For root and the daemon's user.\n"
	 "\n"
	 "  # huffctl check --cluster\n"},
	{"lock", "FILE",
	 OPTION_MOUNT | OPTION_PATH | OPTION_NO_WAIT | OPTION_COMMAND, lock_run,
	 "run COMMAND on one machine at a time",
	 "Waits for the lock on FILE, runs COMMAND, and returns its status. If the\n"
	 "lock is lost, it ends COMMAND and its descendants before another holder\n"
	 "starts its own, and exits with 79. HUFFLERAFT_FENCE has the fencing number.\n"
	 "\n"
	 "  $ huffctl lock /mnt/kv/backup.lock -- backup --all\n"},
	{"locks", NULL, OPTION_MOUNT | OPTION_JSON, status_list_locks,
	 "list who holds and who waits for locks",
	 "Lists the file locks of all machines. A file's holders come before\n"
	 "its waiters. Only root and the daemon's user see paths.\n"
	 "\n"
	 "  $ huffctl locks\n"},
	{"member list", NULL, OPTION_ANY_NODE | OPTION_JSON,
	 status_list_members, "list the members",
	 "Lists the members as this node sees them. LAG is the number of the\n"
	 "leader's log entries that a member lacks.\n"
	 "\n"
	 "  $ huffctl member list --json\n"},
	{"member add", "HOST[:PORT]", OPTION_MOUNT | OPTION_LEARNER, member_add,
	 "add a running, uninitialised node",
	 "Adds a node that is running with an empty data directory, and waits\n"
	 "until it has caught up. Interrupting huffctl does not cancel that.\n"
	 "\n"
	 "  $ huffctl member add 10.0.0.4\n"},
	{"member remove", "MEMBER", OPTION_MOUNT, member_remove,
	 "remove a member, by address, name or ID",
	 "Removes a member, unless the others would have no quorum. MEMBER is\n"
	 "an address, a name or an ID, and need not be running.\n"
	 "\n"
	 "  $ huffctl member remove n3\n"},
	{"member promote", "MEMBER", OPTION_MOUNT, member_promote,
	 "make a learner a voter",
	 "Makes a learner a voter. MEMBER is an address, a name or an ID.\n"
	 "\n"
	 "  $ huffctl member promote n4\n"},
	{"leader", "[MEMBER]", OPTION_MOUNT, member_leader,
	 "show the leader, or transfer leadership",
	 "Prints the leader's name and address. With MEMBER, which is an\n"
	 "address, a name or an ID, transfers leadership to that voter.\n"
	 "\n"
	 "  $ huffctl leader n2\n"},
	{"reload", "[PID]", OPTION_ANY_NODE, reload_run,
	 "switch to the installed program and settings",
	 "Switches a node that runs with --keep-mount to the installed program and\n"
	 "the current configuration. Open files and locks continue. PID is the\n"
	 "node's first process, and takes the place of the mount.\n"
	 "\n"
	 "  # huffctl reload\n"},
	{"config", NULL, OPTION_ANY_NODE | OPTION_JSON, config_show,
	 "show the cluster's settings",
	 "Shows the value of each setting, and whether it is stored in the cluster,\n"
	 "a member's option or the default. See also config set and config unset.\n"
	 "\n"
	 "  $ huffctl config\n"},
	{"config set", "NAME VALUE", OPTION_MOUNT | OPTION_YES, config_set,
	 "store a setting for all members",
	 "Stores quota-bytes, max-inodes, max-value-bytes, history-retention,\n"
	 "history-bytes or session-timeout. The value overrides each member's option\n"
	 "at once. Asks before history is lost. For root and the daemon's user.\n"
	 "\n"
	 "  $ huffctl config set quota-bytes 20G\n"},
	{"config unset", "NAME", OPTION_MOUNT | OPTION_YES, config_unset,
	 "return to the members' own options",
	 "Removes a stored setting. Asks first if it is one of the history.\n"
	 "\n"
	 "  $ huffctl config unset quota-bytes\n"},
	{"upgrade finish", NULL, OPTION_MOUNT, member_finish_upgrade,
	 "raise the cluster version, irreversibly",
	 "Raises the cluster version to the newest one. All members must be\n"
	 "running and support it. Afterwards, no node can be downgraded.\n"
	 "\n"
	 "  $ huffctl upgrade finish\n"},
	{"watch", "[PATH]",
	 OPTION_MOUNT | OPTION_PATH | OPTION_JSON | OPTION_WAIT | OPTION_FROM |
		 OPTION_COMMAND,
	 watch_run, "print changes, and run COMMAND after them",
	 "Prints each change at or below PATH, also across restarts of the\n"
	 "daemon. COMMAND runs at the start, unless --from is given, and after\n"
	 "each burst of changes. For root and the daemon's user.\n"
	 "\n"
	 "  $ huffctl watch /mnt/kv/nginx -- systemctl reload nginx\n"},
	{"get", "PATH", OPTION_MOUNT | OPTION_PATH | OPTION_JSON, get_run,
	 "print a file's value and its revision",
	 "Prints a file's value, and on standard error the revision of that\n"
	 "value, for put --if-rev. With --json, prints both in one object.\n"
	 "Outside a mount, a PATH such as app/port starts at the mount's root.\n"
	 "\n"
	 "  $ huffctl get app/port --json\n"},
	{"put", "PATH",
	 OPTION_MOUNT | OPTION_PATH | OPTION_IF_REV | OPTION_TTL |
		 OPTION_EPHEMERAL,
	 transaction_put, "store stdin in a file, atomically",
	 "Stores standard input, less than 1 MiB, and creates missing parent\n"
	 "directories. Outside a mount, a PATH such as app/port starts at the\n"
	 "mount's root. --if-rev is for root and the daemon's user, and exits\n"
	 "with 7 if the file has another revision.\n"
	 "\n"
	 "  $ echo 8080 | huffctl put app/port --if-rev 42\n"},
	{"txn", NULL, OPTION_MOUNT | OPTION_PATH, transaction_run,
	 "apply the JSON transaction on stdin",
	 "Compares files, and then puts and deletes several as one change.\n"
	 "Paths start at the mount's root. Exits with 7 if a comparison fails.\n"
	 "For root and the daemon's user; see .txn in huffleraft(8).\n"
	 "\n"
	 "  $ echo '{\"compare\": [{\"path\": \"a\", \"value\": \"blue\"}],\n"
	 "           \"put\": [{\"path\": \"a\", \"value\": \"green\"}]}' | huffctl txn\n"},
	{"import", "SOURCE DIR", OPTION_PLAN | OPTION_DELETE | OPTION_ATOMIC,
	 import_run, "copy a directory or an archive into DIR",
	 "Makes DIR in the mount match the directory SOURCE, or with - a tar\n"
	 "archive on standard input. It changes only what differs, and can be\n"
	 "repeated after an interruption. For root and the daemon's user.\n"
	 "\n"
	 "  $ huffctl import --delete /etc/nginx /mnt/kv/nginx\n"},
	{"log", "[PATH]",
	 OPTION_MOUNT | OPTION_PATH | OPTION_JSON | OPTION_SINCE |
		 OPTION_UNTIL | OPTION_SUMMARY | OPTION_COUNT | OPTION_PATCH,
	 log_run, "list who changed what, newest first",
	 "Lists the revision, time, node, user, operation and path of each change\n"
	 "at or below PATH, which may be deleted. WHEN is a revision, a time such as\n"
	 "10m or 2026-12-26T09:30, or a named point. For root and the daemon's user.\n"
	 "\n"
	 "  $ huffctl log --summary /mnt/kv\n"
	 "  $ huffctl log -p --since 1h /mnt/kv/app\n"},
	{"revert", "PATH",
	 OPTION_PLAN | OPTION_TO | OPTION_YES | OPTION_PARTIAL, revert_run,
	 "make a file or directory as it was",
	 "Lists the changes that make PATH as it was, asks, and applies them. That\n"
	 "can be undone too. WHEN is a revision, a time such as 10m or\n"
	 "2026-12-26T09:30, or a named point. For root and the daemon's user.\n"
	 "\n"
	 "  $ huffctl revert /mnt/kv/app --to 10m\n"},
	{"undo", "PATH [RANGE]",
	 (OPTION_PLAN & ~OPTION_REPLACE) | OPTION_YES | OPTION_USER |
		 OPTION_NODE,
	 undo_run, "reverse some changes, and keep later ones",
	 "Lists what reverses the changes of PATH in RANGE, asks, and applies that.\n"
	 "It leaves the paths that have changed since, and then exits with 8. Without\n"
	 "RANGE, it shows the latest changes. For root and the daemon's user.\n"
	 "\n"
	 "  $ huffctl undo /mnt/kv/app 1041..2643\n"},
	{"history forget", NULL, OPTION_MOUNT | OPTION_BEFORE, forget_run,
	 "remove the past from all members",
	 "Removes the history before WHEN from all members, irreversibly, but does\n"
	 "not wipe their disks. It refuses while an older named point exists. WHEN is\n"
	 "a revision, a time such as 10m or 2026-12-26T09:30, a named point, or now.\n"
	 "\n"
	 "  $ huffctl history forget --before now\n"},
	{"check", NULL, OPTION_DATA_DIR, inspect_check,
	 "check that the database is consistent",
	 "Checks that the records of a stopped node's database agree with each\n"
	 "other. Changes nothing, and exits with 4 if it has findings.\n"
	 "For running nodes, see huffctl help check --cluster.\n"
	 "\n"
	 "  $ huffctl check --data-dir /var/lib/huffleraft/default\n"},
	{"dump", NULL, OPTION_DATA_DIR, inspect_dump,
	 "print all database records as text",
	 "Prints each record of a stopped node's database in hexadecimal.\n"
	 "Nodes that have applied the same entries print the same output.\n"
	 "\n"
	 "  $ huffctl dump --data-dir /var/lib/huffleraft/default | sha256sum\n"},
	{"verify", NULL, OPTION_DATA_DIR, inspect_verify,
	 "verify the checksums of all files",
	 "Verifies the checksums of a stopped node's vote, log and database.\n"
	 "Changes nothing, and exits with 4 if a file is corrupt.\n"
	 "\n"
	 "  $ huffctl verify --data-dir /var/lib/huffleraft/default\n"},
	{"export", NULL, OPTION_DATA_DIR, export_run,
	 "write all files to stdout as a tar archive",
	 "Writes a stopped node's tree as a tar archive, including the changes\n"
	 "that are only in its log. It needs no other node.\n"
	 "\n"
	 "  $ huffctl export --data-dir /var/lib/huffleraft/default >files.tar\n"},
	{"recover", NULL, OPTION_DATA_DIR | OPTION_YES, recover_run,
	 "make this node a new cluster of one",
	 "Makes a stopped node a new cluster of one, after a majority of the\n"
	 "voters is lost for good. Changes that this node lacks are lost.\n"
	 "Other nodes join the new cluster with empty data directories.\n"
	 "\n"
	 "  $ huffctl recover --data-dir /var/lib/huffleraft/default\n"},
	{"snapshot save", "FILE", OPTION_MOUNT, snapshot_save, "write a backup",
	 "Writes a verified backup of the whole tree to FILE, or with - to\n"
	 "standard output. It needs a quorum, and root or the daemon's user.\n"
	 "\n"
	 "  $ huffctl snapshot save /var/backups/kv.backup\n"},
	{"snapshot rotate", "DIR", OPTION_MOUNT | OPTION_KEEP, snapshot_rotate,
	 "add a backup to DIR, and delete old ones",
	 "Saves a backup in DIR, and then deletes the oldest ones that it has\n"
	 "saved there for this cluster. huffleraft-backup.timer runs it daily.\n"
	 "\n"
	 "  $ huffctl snapshot rotate --keep 30 /var/backups/kv\n"},
	{"snapshot verify", "FILE", 0, snapshot_verify,
	 "check that a backup is intact",
	 "Verifies all checksums of a backup, and prints its cluster, index,\n"
	 "time and size. A FILE of - is standard input.\n"
	 "\n"
	 "  $ huffctl snapshot verify /var/backups/kv.backup\n"},
	{"snapshot export", "FILE [PATH]", 0, snapshot_export,
	 "write a backup to stdout as a tar archive",
	 "Writes the files of a backup as a tar archive. PATH selects a file or\n"
	 "directory, from the root of the tree. $TMPDIR or /tmp needs space for\n"
	 "the whole backup.\n"
	 "\n"
	 "  $ huffctl snapshot export kv.backup app/config | tar -x\n"},
	{"snapshot restore", "FILE", OPTION_DATA_DIR, snapshot_restore,
	 "create a new cluster from a backup",
	 "Creates a new cluster of one node from a backup. DIR must be missing\n"
	 "or empty. Other nodes join it with empty data directories.\n"
	 "\n"
	 "  $ huffctl snapshot restore kv.backup --data-dir /srv/kv\n"},
	/* add_word() takes this one for --help. */
	{"help", "[COMMAND]", 0, NULL, "explain a command, with an example",
	 "Explains a command, or all commands of a group. huffctl(1) has more.\n"
	 "\n"
	 "  $ huffctl help member\n"},
};

struct command_line {
	struct arguments args;
	uint64_t options;
	const char *words[WORDS_MAX + 1]; /* One more shows an excess. */
	unsigned words_n;
	bool wants_help;
};

/* ---- Help, which the bash completion parses ---------------------------- */

/* Returns the length. */
static int print_operands(const struct subcommand *c)
{
	int len = 0;

	if (c->operand != NULL) {
		len += printf(" %s", c->operand);
	}
	if ((c->options & OPTION_COMMAND) != 0) {
		len += printf(c->run == lock_run ? " -- COMMAND..."
						 : " [-- COMMAND...]");
	}
	return len;
}

static void print_subcommand(const struct subcommand *c)
{
	/* So many options fit into a line only in one pair of brackets. */
	const bool is_compact =
		(c->options & OPTION_TOUCH) != 0 || c->run == log_run;
	uint64_t left =
		c->options & ~(OPTION_PLACES | OPTION_PATH | OPTION_REQUIRED);
	bool is_open = false;
	int len = printf("  %s", c->name);

	for (size_t i = 0; i < ARRAY_SIZE(options); i++) {
		const struct option_row *o = &options[i];
		const bool is_optional = (o->bit & left) != 0;

		if ((o->bit & c->options & ~OPTION_PLACES) == 0) {
			continue;
		}
		len += printf(" %s--%s%s", is_optional && !is_open ? "[" : "",
			      o->name, value_names[o->kind]);
		left &= ~o->bit;
		is_open = is_compact && left != 0;
		len += is_optional && !is_open ? printf("]") : 0;
	}
	len += print_operands(c);
	if (len > SYNOPSIS_WIDTH) {
		(void)putchar('\n');
		len = 0;
	}
	(void)printf("%*s  %s\n", SYNOPSIS_WIDTH - len, "", c->summary);
}

static void print_group(const char *heading, uint64_t place)
{
	(void)printf("\n%s\n", heading);
	for (size_t i = 0; i < ARRAY_SIZE(subcommands); i++) {
		if ((subcommands[i].options & OPTION_PLACES) == place) {
			print_subcommand(&subcommands[i]);
		}
	}
}

static void print_options(uint64_t bits)
{
	(void)printf("\nOptions:\n");
	for (size_t i = 0; i < ARRAY_SIZE(options); i++) {
		const struct option_row *o = &options[i];

		if ((o->bit & bits) != 0) {
			const char letter[] = {'-', o->letter, ',', '\0'};

			(void)printf("  %3s --%s%-*s%s\n",
				     o->letter != 0 ? letter : "", o->name,
				     OPTION_WIDTH - (int)strlen(o->name),
				     value_names[o->kind], o->summary);
		}
	}
}

static int print_command_help(const struct subcommand *c)
{
	(void)printf("Usage: huffctl %s", c->name);
	if ((c->options & OPTION_PLACES) == OPTION_DATA_DIR) {
		(void)printf(" --data-dir DIR");
	}
	if ((c->options & OPTION_CLUSTER) != 0) {
		(void)printf(" --cluster");
	}
	if ((c->options & ~OPTION_DATA_DIR) != 0) {
		(void)printf(" [OPTION...]");
	}
	(void)print_operands(c);
	(void)printf("\n\n%s", c->help);
	if (c->options != 0) {
		print_options(c->options);
	}
	return 0;
}

static int print_help(void)
{
	(void)printf("Usage: huffctl COMMAND --data-dir DIR\n"
		     "   or: huffctl COMMAND [--mount DIR]\n");
	print_group(
		"Commands to set up or remove a node, which accept --mount and --data-dir:",
		OPTION_PLACES);
	print_group("Commands for a running node, which accept --mount:",
		    OPTION_MOUNT);
	print_group("Commands for a stopped node, which need --data-dir:",
		    OPTION_DATA_DIR);
	print_group("Commands that need no node:", 0);
	print_options(UINT64_MAX);
	(void)printf(
		"  -h, --help             show this help, or that of a command\n"
		"  -V, --version          show the version\n"
		"\n"
		"Exit status: 0 no problem found, 1 failure, 2 usage error, "
		"4 corrupt data,\n"
		"5 incompatible version, 6 the node is running, "
		"7 a comparison failed,\n"
		"8 undo has left some paths, 75 not applied, try again,\n"
		"76 outcome unknown, 77 permission denied, 79 the lock was lost.\n");
	return 0;
}

static void print_common(void)
{
	static const char *const names[] = {
		"init",   "join", "invite", "leave", "status",       "doctor",
		"config", "log",  "revert", "undo",  "snapshot save"};

	(void)fputs("Common commands:\n", stderr);
	for (size_t i = 0; i < ARRAY_SIZE(subcommands); i++) {
		for (size_t j = 0; j < ARRAY_SIZE(names); j++) {
			if (strcmp(subcommands[i].name, names[j]) == 0) {
				output_note("  %-15s%s", names[j],
					    subcommands[i].summary);
			}
		}
	}
}

/* Exits with a suggestion if the words are close to a command's name. */
static void suggest(const struct command_line *line)
{
	const char *word = line->words[0];
	const char *nearest = NULL;
	size_t best = strlen(word) > 4 ? 3 : 2;
	char both[64];

	(void)snprintf(both, sizeof(both), "%s %s", word,
		       line->words_n > 1 ? line->words[1] : "list");
	for (size_t i = 0; i < ARRAY_SIZE(subcommands); i++) {
		const char *name = subcommands[i].name;
		const char *space = strchr(name, ' ');
		size_t distance = option_table_distance(
			space != NULL ? both : word, name);

		if (space != NULL && strcmp(space + 1, word) == 0) {
			distance = 1; /* The group's name is missing. */
		}
		if (distance > 0 && distance < best) {
			best = distance;
			nearest = name;
		}
	}
	if (nearest != NULL) {
		output_die(ERR_EXIT_USAGE,
			   "unknown command \"%s\"; did you mean \"%s\"?",
			   line->words_n > 1 && strchr(nearest, ' ') != NULL
				   ? both
				   : word,
			   nearest);
	}
}

/* ---- Running a command ------------------------------------------------- */

/* Returns true if `name` has two words, of which `word` is the first. */
static bool is_in_group(const char *name, const char *word)
{
	size_t len = strcspn(name, " ");

	return name[len] == ' ' && strlen(word) == len &&
	       strncmp(name, word, len) == 0;
}

/* Returns the number of words that spell `name`, or 0. */
static unsigned match(const char *name, const struct command_line *line)
{
	const char *space = strchr(name, ' ');

	if (space == NULL) {
		return strcmp(name, line->words[0]) == 0 ? 1 : 0;
	}
	if (line->words_n > 1 && is_in_group(name, line->words[0]) &&
	    strcmp(space + 1, line->words[1]) == 0) {
		return 2;
	}
	return 0;
}

static unsigned count_operands(const struct subcommand *c)
{
	if (c->operand == NULL) {
		return 0;
	}
	return strchr(c->operand, ' ') == NULL ? 1 : 2;
}

static void check_usage(const struct subcommand *c,
			const struct command_line *line, unsigned operands_n)
{
	if (operands_n > 0 && c->run == join_run) {
		output_die(ERR_EXIT_USAGE,
			   "all users can see arguments; give the "
			   "invitation on standard input");
	}
	if (c->run == lock_run && line->args.command == NULL) {
		output_die(ERR_EXIT_USAGE,
			   "lock needs FILE -- COMMAND; see huffctl help lock");
	}
	if (operands_n > count_operands(c)) {
		output_die(ERR_EXIT_USAGE,
			   "too many arguments; see huffctl help %s", c->name);
	}
	if (operands_n < count_operands(c)) {
		const char *next = operands_n == 0
					   ? c->operand
					   : strchr(c->operand, ' ') + 1;

		if (next[0] != '[') {
			output_die(ERR_EXIT_USAGE, "%.*s is missing",
				   (int)strcspn(next, " "), next);
		}
	}
	if (line->args.command != NULL && line->args.command[0] == NULL) {
		output_die(ERR_EXIT_USAGE, "COMMAND is missing");
	}
	for (size_t i = 0; i < ARRAY_SIZE(options); i++) {
		if ((options[i].bit & line->options & ~c->options) != 0) {
			output_die(ERR_EXIT_USAGE, "%s does not accept --%s",
				   c->name, options[i].name);
		}
	}
	for (size_t i = 0; i < ARRAY_SIZE(options); i++) {
		if ((options[i].bit & OPTION_REQUIRED & c->options &
		     ~line->options) != 0) {
			output_die(ERR_EXIT_USAGE, "--%s is missing",
				   options[i].name);
		}
	}
}

/* A command that changes the directory must name it. */
static const char *find_data_dir(const struct subcommand *c,
				 struct local_node *node)
{
	struct err err;
	const int rv = local_read(NULL, node, &err);

	if (c->run == recover_run || c->run == snapshot_restore ||
	    rv == -ENOENT || rv == -ENOTUNIQ) {
		output_die(
			ERR_EXIT_USAGE, "--data-dir is missing%s",
			c->run == snapshot_restore && rv == -ENOENT
				? "; on a new machine, use huffctl init --restore FILE"
				: "");
	}
	if (rv == -EBADMSG) {
		output_die(ERR_EXIT_USAGE, "--data-dir is missing, and %s",
			   err.text);
	}
	return node->options.data_dir;
}

/* With --wait, tries again for as long as the mount is missing or dead. */
static void resolve(const struct arguments *args, const char *text,
		    struct path *out)
{
	bool is_reported = false;
	struct err err;
	int rv;

	while ((rv = path_resolve(args->mount, text, out, &err)) != 0 &&
	       args->wait && mount_may_appear(rv)) {
		stream_pause(&err, &is_reported);
	}
	output_check(rv, &err);
}

static int run_subcommand(const struct subcommand *c,
			  const struct command_line *line, unsigned name_words)
{
	const uint64_t place = c->options & OPTION_PLACES;
	struct arguments args = line->args;
	struct err err = {.text = ""};
	struct local_node node;
	struct path path;

	if (place == OPTION_MOUNT && c->operand == NULL && args.mount == NULL &&
	    line->words_n > name_words &&
	    /* "config list" is a mistyped command. */
	    (c->run != config_show ||
	     strpbrk(line->words[name_words], "/.") != NULL)) {
		args.mount = line->words[name_words++];
	}
	check_usage(c, line, line->words_n - name_words);
	args.operand = line->words[name_words];
	args.second_operand = line->words[name_words + 1];
	if ((c->options & OPTION_PATH) != 0) {
		resolve(&args,
			c->run == import_run ? args.second_operand
					     : args.operand,
			&path);
		args.mount = path.mount;
		args.path = path.relative;
	} else if (place == OPTION_DATA_DIR && args.data_dir == NULL) {
		args.data_dir = find_data_dir(c, &node);
	} else if (place == OPTION_MOUNT && c->run != reload_run &&
		   c->run != doctor_run) {
		output_check((c->options & OPTION_CONFIG) != 0
				     ? local_find(&args, path.mount, &err)
				     : local_find_mount(&args, path.mount,
							&node, &err),
			     &err);
		args.mount = path.mount;
	}
	return c->run(&args);
}

static int print_group_help(const char *group)
{
	const char *separator = "";

	for (size_t i = 0; i < ARRAY_SIZE(subcommands); i++) {
		if (is_in_group(subcommands[i].name, group) ||
		    strcmp(subcommands[i].name, group) == 0) {
			(void)fputs(separator, stdout);
			(void)print_command_help(&subcommands[i]);
			separator = "\n";
		}
	}
	return 0;
}

static int run(const struct command_line *line)
{
	const struct subcommand *best = NULL;
	unsigned name_words = 0;
	bool is_group = false;

	if (line->words_n == 0 && line->wants_help) {
		return print_help();
	}
	if (line->words_n == 0) {
		print_common();
		output_die(ERR_EXIT_USAGE, "no command; see huffctl --help");
	}
	for (size_t i = 0; i < ARRAY_SIZE(subcommands); i++) {
		const struct subcommand *c = &subcommands[i];

		if ((c->options & ~line->options & OPTION_CLUSTER) == 0 &&
		    match(c->name, line) > name_words) {
			best = c;
			name_words = match(c->name, line);
		}
		is_group |= is_in_group(c->name, line->words[0]);
	}
	if (is_group && name_words < 2 && line->wants_help) {
		return print_group_help(line->words[0]);
	}
	if (best == NULL ||
	    (is_group && name_words == 1 && line->words_n > 1)) {
		suggest(line);
	}
	if (best != NULL) {
		return line->wants_help
			       ? print_command_help(best)
			       : run_subcommand(best, line, name_words);
	}
	if (is_group) {
		output_die(ERR_EXIT_USAGE,
			   "%s needs one of its subcommands; see "
			   "huffctl help %s",
			   line->words[0], line->words[0]);
	}
	output_die(ERR_EXIT_USAGE, "unknown command \"%s\"; see huffctl --help",
		   line->words[0]);
}

static void add_word(struct command_line *line, const char *word)
{
	if (line->words_n == 0 && !line->wants_help &&
	    strcmp(word, "help") == 0) {
		line->wants_help = true;
	} else if (line->words_n < ARRAY_SIZE(line->words)) {
		line->words[line->words_n++] = word;
	}
}

/* Takes the words after "--". */
static void add_rest(struct command_line *line, char *const *words)
{
	for (size_t i = 0; line->words_n > 0 && i < ARRAY_SIZE(subcommands);
	     i++) {
		if ((subcommands[i].options & OPTION_COMMAND) != 0 &&
		    match(subcommands[i].name, line) != 0) {
			line->args.command = words;
			return;
		}
	}
	while (*words != NULL) {
		add_word(line, *words++);
	}
}

static void parse_number(const char *text, int64_t min, const char *what,
			 int64_t *out)
{
	char *end;

	errno = 0;
	*out = strtoll(text, &end, 10);
	if (text[0] < '0' || text[0] > '9' || *end != '\0' || errno != 0 ||
	    *out < min) {
		output_die(ERR_EXIT_USAGE, "\"%s\" is not %s", text, what);
	}
}

static void check_ttl(const char *text)
{
	uint64_t ms;

	if (parse_ttl(text, &ms) != 0) {
		output_die(ERR_EXIT_USAGE,
			   "--ttl: \"%s\" is not a time from 1ms to "
			   "3650d; the units are ms, s, m, h and d",
			   text);
	}
}

static void set_option(struct command_line *line, const struct option_row *o,
		       const char *value)
{
	void *field = (char *)&line->args + o->offset;

	line->options |= o->bit;
	if (o->kind == VALUE_FLAG) {
		*(bool *)field = true;
	} else if (o->kind == VALUE_REVISION) {
		parse_number(value, 0, "a revision", field);
	} else if (o->kind == VALUE_COUNT) {
		parse_number(value, 1, "a number from 1 up", field);
	} else {
		*(const char **)field = value;
	}
	if (o->kind == VALUE_TIME) {
		check_ttl(value);
	}
}

/* What getopt_long() returns for an option. */
static int code_of(size_t i)
{
	return options[i].letter != 0 ? options[i].letter
				      : UCHAR_MAX + 1 + (int)i;
}

static const struct option_row *find_option(int code)
{
	size_t i = 0;

	while (code_of(i) != code) {
		i++;
	}
	return &options[i];
}

int main(int argc, char **argv)
{
	struct command_line line = {.args = {.from = -1, .if_rev = -1}};
	/* Ends with --help, --version and an empty entry. */
	struct option known[ARRAY_SIZE(options) + 3] = {
		[ARRAY_SIZE(options)] = {"help", no_argument, NULL, 'h'},
		{"version", no_argument, NULL, 'V'},
	};
	int option;

	for (size_t i = 0; i < ARRAY_SIZE(options); i++) {
		known[i] = (struct option){
			.name = options[i].name,
			.has_arg = options[i].kind == VALUE_FLAG
					   ? no_argument
					   : required_argument,
			.val = code_of(i),
		};
	}
	opterr = 0;
	while ((option = getopt_long(argc, argv, LETTERS, known, NULL)) != -1) {
		switch (option) {
		case 1:
			add_word(&line, optarg);
			continue;
		case 'h':
			line.wants_help = true;
			continue;
		case 'V':
			(void)printf("huffctl %s\n", HUFFLERAFT_VERSION);
			return output_flush(0);
		case ':':
			output_die(ERR_EXIT_USAGE, "%s needs a value",
				   argv[optind - 1]);
		case '?':
			output_die(ERR_EXIT_USAGE, "unknown option %s",
				   argv[optind - 1]);
		default:
			set_option(&line, find_option(option), optarg);
		}
	}
	if (optind < argc || strcmp(argv[argc - 1], "--") == 0) {
		add_rest(&line, argv + optind);
	}
	return output_flush(run(&line));
}
