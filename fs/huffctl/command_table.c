/* The tables of commands and options; see command_table.h. */
#include "fs/huffctl/command_table.h"

#include <string.h>

#include "store/base/check.h"

#define FIELD(name) offsetof(struct arguments, name)

const struct command_option command_options[COMMAND_OPTIONS_MAX] = {
	{"data-dir", 0, VALUE_DIR, FIELD(data_dir)},
	{"mount", 0, VALUE_DIR, FIELD(mount)},
	{"config", 0, VALUE_FILE, FIELD(config)},
	{"listen", 0, VALUE_ADDRESS, FIELD(listen)},
	{"advertise", 0, VALUE_ADDRESS, FIELD(advertise)},
	{"restore", 0, VALUE_FILE, FIELD(restore)},
	{"recursive", 'r', VALUE_FLAG, FIELD(recursive)},
	{"quiet", 'q', VALUE_FLAG, FIELD(quiet)},
	{"print-revision", 0, VALUE_FLAG, FIELD(prints_revision)},
	{"json", 0, VALUE_FLAG, FIELD(json)},
	{"metrics", 0, VALUE_FLAG, FIELD(metrics)},
	{"learner", 0, VALUE_FLAG, FIELD(learner)},
	{"witness", 0, VALUE_FLAG, FIELD(witness)},
	{"no-inotify", 0, VALUE_FLAG, FIELD(no_inotify)},
	{"no-backup", 0, VALUE_FLAG, FIELD(no_backup)},
	{"watch", 0, VALUE_FLAG, FIELD(watch)},
	{"yes", 0, VALUE_FLAG, FIELD(yes)},
	{"wait", 0, VALUE_FLAG, FIELD(wait)},
	{"no-wait", 0, VALUE_FLAG, FIELD(no_wait)},
	{"timeout", 'w', VALUE_TIME, FIELD(timeout)},
	{"busy-status", 'E', VALUE_STATUS, FIELD(busy_status)},
	{"from", 0, VALUE_REVISION, FIELD(from)},
	{"if-rev", 0, VALUE_REVISION, FIELD(if_rev)},
	{"ttl", 0, VALUE_TIME, FIELD(ttl)},
	{"ephemeral", 0, VALUE_FLAG, FIELD(ephemeral)},
	{"keep", 0, VALUE_COUNT, FIELD(keep)},
	{"delete", 0, VALUE_FLAG, FIELD(deletes)},
	{"dry-run", 0, VALUE_FLAG, FIELD(dry_run)},
	{"atomic", 0, VALUE_FLAG, FIELD(atomic)},
	{"force", 0, VALUE_FLAG, FIELD(force)},
	{"touch", 0, VALUE_FLAG, FIELD(touches)},
	{"replace", 0, VALUE_FLAG, FIELD(replaces)},
	{"partial", 0, VALUE_FLAG, FIELD(partial)},
	{"since", 0, VALUE_WHEN, FIELD(when)},
	{"until", 0, VALUE_WHEN, FIELD(until)},
	{"summary", 0, VALUE_FLAG, FIELD(summary)},
	{"max-count", 'n', VALUE_COUNT, FIELD(count)},
	{"patch", 'p', VALUE_FLAG, FIELD(patch)},
	{"to", 0, VALUE_WHEN, FIELD(when)},
	{"user", 0, VALUE_NAME, FIELD(user)},
	{"node", 0, VALUE_NAME, FIELD(node)},
	{"removed", 0, VALUE_FLAG, FIELD(removed)},
	{"before", 0, VALUE_WHEN, FIELD(when)},
	{"cluster", 0, VALUE_FLAG, FIELD(cluster)},
	{"check", 0, VALUE_COMMAND, FIELD(check)},
	{"reload", 0, VALUE_COMMAND, FIELD(reload)},
	{"service", 0, VALUE_UNIT, FIELD(service)},
	{"one-at-a-time", 0, VALUE_FLAG, FIELD(takes_turns)},
	{"once", 0, VALUE_FLAG, FIELD(once)},
};

#define YES      "yes: do not ask for confirmation\n"
#define MOUNT    "mount: the node's mount point, if there are several\n"
#define DATA_DIR "data-dir: the data directory of the stopped node\n"
/* With --config, a command also works on a witness. */
#define ANY_NODE                                                               \
	MOUNT "config: the node's configuration, if there are several\n"
#define SETUP                                                                  \
	"listen: this machine's address, as HOST or HOST:PORT\n"               \
	"advertise: the address that the others dial, behind NAT\n"            \
	"mount: the mount point (default /mnt/kv)\n"                           \
	"data-dir: the data directory\n"                                       \
	"config: keep the whole node beside this file; needs no root\n"        \
	"no-inotify: raise no inotify events for other nodes' changes\n"       \
	"no-backup: do not enable the daily backup\n"
#define PLAN                                                                   \
	"dry-run: only list the changes\n"                                     \
	"force: also change locked files\n"                                    \
	"touch: compare no times; new contents get the current one\n" MOUNT
#define DEPLOY                                                                 \
	"check: must accept the new files, which it sees at DIR\n"             \
	"service: reload or restart this unit, and see that it runs\n"         \
	"reload: runs after DIR has changed; reloads the --service\n"          \
	"one-at-a-time: try a change on one machine after the other\n"         \
	"timeout: the time limit of each command (default 60s)\n"
#define REPLACE "replace: give changed files new inodes\n"

/* In the order of the help. */
const struct subcommand subcommands[] = {
	{.heading = "Set up a cluster, and look after it:",
	 .name = "status",
	 .run = status_show,
	 .page = "cluster",
	 .summary = "show the cluster and its members",
	 .help = "Shows this node's state, the leader, the quorum and the members.\n"
		 "It needs no quorum, and exits with 0 whatever the state is.\n"
		 "\n"
		 "  $ huffctl status --watch /mnt/kv\n",
	 .options = ANY_NODE "json: print JSON\n"
			     "watch: print the status again every second\n"},
	{.name = "doctor",
	 .run = doctor_run,
	 .page = "doctor",
	 .locate = LOCATE_IN_COMMAND,
	 .summary = "look for problems and name their remedies",
	 .help = "Examines the quorum, disks, network, clocks and settings, and gives\n"
		 "a remedy for each problem. Exits with 1 after a warning or an error.\n"
		 "If the node is down, it says why.\n"
		 "\n"
		 "  $ huffctl doctor\n",
	 .options = ANY_NODE
	 "json: print the findings as JSON\n"
	 "metrics: count them for Prometheus, and exit with 0\n"},
	{.name = "init",
	 .run = init_run,
	 .page = "setup",
	 .summary = "create a cluster, and print its invitation",
	 .help = "Writes a token and a configuration, creates a cluster of one node,\n"
		 "starts the service and its daily backup, and prints the line to run on\n"
		 "the other machines. It never overwrites a configuration or data.\n"
		 "\n"
		 "  # huffctl init --listen 10.0.0.1\n",
	 .options = SETUP "restore: start with the files of this backup\n"
			  "yes: with --restore, do not ask for confirmation\n"},
	{.name = "join",
	 .run = join_run,
	 .page = "setup",
	 .excess_error =
		 "all users can see arguments; give the invitation on standard input",
	 .summary = "join with the invitation on stdin",
	 .help = "Sets up this machine like init, and returns when the node has caught up.\n"
		 "A failed or interrupted join can be repeated. With --replace, it first\n"
		 "removes the dead member that has this machine's address.\n"
		 "\n"
		 "  # echo INVITATION | huffctl join\n",
	 .options = SETUP
	 "learner: join as a member that does not vote\n"
	 "witness: join as a voter that has no mount\n"
	 "replace: first remove the dead member that has this address\n"},
	{.name = "invite",
	 .run = invite_run,
	 .page = "setup",
	 .summary = "print the line that adds a machine",
	 .help = "Prints the line that makes another machine join. It holds the cluster's\n"
		 "token, so keep it secret. For root and the daemon's user.\n"
		 "\n"
		 "  # huffctl invite | ssh root@10.0.0.4 huffctl join\n",
	 .options = ANY_NODE},
	{.name = "leave",
	 .run = leave_run,
	 .page = "setup",
	 .summary = "take this machine out, and delete its data",
	 .help = "Removes this member, stops its service, and deletes its data, token and\n"
		 "configuration. It says what it will do, and asks. Without --force, it\n"
		 "refuses to cost the cluster its quorum, its files or a lock.\n"
		 "\n"
		 "  # huffctl leave\n",
	 .options =
		 "config: the configuration of the node that leaves\n"
		 "mount: its mount point\n"
		 "data-dir: its data directory\n"
		 "force: leave even if a quorum, files or locks are lost\n" YES},
	{.name = "config",
	 .run = config_show,
	 .page = "cluster",
	 .has_subcommands = true,
	 .summary = "show, set or unset the cluster's settings",
	 .help = "Shows the value of each setting, and whether it is stored in the cluster,\n"
		 "a member's option or the default. See also config set and config unset.\n"
		 "\n"
		 "  $ huffctl config\n",
	 .options = ANY_NODE "json: print JSON\n"},
	{.name = "config set",
	 .operand = "NAME VALUE",
	 .run = config_set,
	 .page = "cluster",
	 .help = "Stores quota-bytes, max-inodes, max-value-bytes, history-retention,\n"
		 "history-bytes, session-timeout, read-mode or without-quorum for all members,\n"
		 "at once. Asks before history is lost. For root and the daemon's user.\n"
		 "\n"
		 "  # huffctl config set quota-bytes 20G\n",
	 .options = MOUNT "yes: do not ask before history is lost\n"},
	{.name = "config unset",
	 .operand = "NAME",
	 .run = config_unset,
	 .page = "cluster",
	 .help = "Removes a stored setting. Asks first for history-retention or history-bytes.\n"
		 "\n"
		 "  # huffctl config unset quota-bytes\n",
	 .options = MOUNT "yes: do not ask before history is lost\n"},
	{.heading = "Undo a mistake, and back up:",
	 .name = "log",
	 .operand = "[PATH]",
	 .run = log_run,
	 .page = "history",
	 .locate = LOCATE_BY_OPERAND,
	 .summary = "list who changed what, newest first",
	 .help = "Lists the revision, time, node, user, operation and path of each change\n"
		 "at or below PATH, which may be deleted. WHEN is a revision, a time such as\n"
		 "10m or 2026-12-26T09:30, or a named point. For root and the daemon's user.\n"
		 "\n"
		 "  # huffctl log --summary /mnt/kv\n"
		 "  # huffctl log -p --since 1h /mnt/kv/app\n",
	 .options =
		 "summary: one line for each burst of changes, or busy file\n"
		 "patch: also print a unified diff of each changed file\n"
		 "since: only changes after this revision, time or point\n"
		 "until: only changes up to this revision, time or point\n"
		 "max-count: only the newest N lines\n"
		 "json: print a JSON object for each line\n" MOUNT},
	{.name = "undo",
	 .operand = "PATH [RANGE]",
	 .run = undo_run,
	 .page = "history",
	 .locate = LOCATE_BY_OPERAND,
	 .summary = "reverse some changes, and keep later ones",
	 .help = "Lists what reverses the changes of PATH in RANGE, asks, and applies that.\n"
		 "It leaves the paths that have changed since, and then exits with 8. Without\n"
		 "RANGE, it shows the latest changes. For root and the daemon's user.\n"
		 "\n"
		 "  # huffctl undo /mnt/kv/app 1041..2643\n",
	 .options =
		 "user: only the changes of this user, by name or ID\n"
		 "node: only the changes that were made on this member\n"
		 "removed: only bring back what was removed, as it was then\n"
		 "max-count: without RANGE, show N changes instead of five\n"
		 "since: without RANGE, show all after this revision or time\n" YES
			 PLAN},
	{.name = "revert",
	 .operand = "PATH",
	 .run = revert_run,
	 .page = "history",
	 .locate = LOCATE_BY_OPERAND,
	 .summary = "make a file or directory as it was at one time",
	 .help = "Lists the changes that make PATH as it was, asks, and applies them. That\n"
		 "can be undone too. WHEN is a revision, a time such as 10m or\n"
		 "2026-12-26T09:30, or a named point. For root and the daemon's user.\n"
		 "\n"
		 "  # huffctl revert /mnt/kv/app --to 10m\n",
	 .options =
		 "to: the revision, time or named point to return to\n"
		 "partial: leave the files whose old contents are gone\n" REPLACE
			 YES PLAN},
	{.name = "snapshot save",
	 .operand = "FILE",
	 .run = snapshot_save,
	 .page = "backup",
	 .summary = "save, rotate, verify, export or restore backups",
	 .help = "Writes a verified backup of the whole tree to FILE, or with - to\n"
		 "standard output. It needs a quorum, and root or the daemon's user.\n"
		 "\n"
		 "  # huffctl snapshot save /var/backups/kv.backup\n",
	 .options = MOUNT},
	{.name = "snapshot rotate",
	 .operand = "DIR",
	 .run = snapshot_rotate,
	 .page = "backup",
	 .help = "Saves a backup in DIR, and then deletes the oldest ones that it has\n"
		 "saved there for this cluster. huffleraft-backup.timer runs it daily.\n"
		 "\n"
		 "  # huffctl snapshot rotate --keep 30 /var/backups/kv\n",
	 .options = "keep: the number of backups to keep (default 7)\n" MOUNT},
	{.name = "snapshot verify",
	 .operand = "FILE",
	 .run = snapshot_verify,
	 .page = "backup",
	 .help = "Verifies all checksums of a backup, and prints its cluster, index,\n"
		 "time and size. A FILE of - is standard input.\n"
		 "\n"
		 "  # huffctl snapshot verify /var/backups/kv.backup\n",
	 .options = ""},
	{.name = "snapshot export",
	 .operand = "FILE [PATH]",
	 .run = snapshot_export,
	 .page = "backup",
	 .help = "Writes the files of a backup as a tar archive. PATH selects a file or\n"
		 "directory, from the root of the tree. $TMPDIR, or else /tmp or /var/tmp,\n"
		 "needs space for the whole backup.\n"
		 "\n"
		 "  # mkdir -m 700 old && huffctl snapshot export kv.backup app | tar -x -C old\n",
	 .options = ""},
	{.name = "snapshot restore",
	 .operand = "FILE",
	 .run = snapshot_restore,
	 .page = "backup",
	 .locate = LOCATE_NAMED_DATA_DIR,
	 .no_node_hint = "; on a new machine, use huffctl init --restore FILE",
	 .help = "Creates a new cluster of one node from a backup. DIR must be missing\n"
		 "or empty. Other nodes join it with empty data directories.\n"
		 "To also configure and start the node, use huffctl init --restore.\n"
		 "\n"
		 "  # huffctl snapshot restore kv.backup --data-dir /srv/kv\n",
	 .options = "data-dir: the data directory to create\n"},
	{.name = "history forget",
	 .run = forget_run,
	 .page = "history",
	 .summary = "forget the past on all members",
	 .help = "Removes the history before WHEN from all members, irreversibly and without\n"
		 "asking. It wipes no disk, and refuses while an older named point exists. WHEN\n"
		 "is a revision, a time such as 10m or 2026-12-26T09:30, a named point, or now.\n"
		 "\n"
		 "  # huffctl history forget --before now\n",
	 .options =
		 "before: the oldest revision, time or named point to keep\n" MOUNT},
	{.heading = "Work with files:",
	 .name = "import",
	 .operand = "SOURCE DIR",
	 .run = import_run,
	 .page = "import",
	 .locate = LOCATE_BY_SECOND_OPERAND,
	 .summary = "copy a directory or an archive into the mount",
	 .help = "Makes DIR in the mount match the directory SOURCE, or with - a tar\n"
		 "archive on standard input. It changes only what differs, and can be\n"
		 "repeated after an interruption. For root and the daemon's user.\n"
		 "\n"
		 "  # huffctl import --delete /etc/nginx /mnt/kv/nginx\n",
	 .options =
		 "delete: also remove what SOURCE lacks\n"
		 "atomic: apply all changes in one transaction, or none\n" REPLACE
			 PLAN},
	{.name = "deploy add",
	 .operand = "SOURCE DIR",
	 .run = deploy_add,
	 .page = "deploy",
	 .summary = "give a service a checked local copy of a directory",
	 .help = "Copies SOURCE from the mount to the local DIR, and enables a unit that applies\n"
		 "each change which the check accepts. A change whose reload fails is taken back.\n"
		 "It lists what it will replace, and asks. Repeating it resets local edits, and\n"
		 "saves them. For root.\n"
		 "\n"
		 "  # huffctl deploy add /mnt/kv/bind /etc/bind --check named-checkconf \\\n"
		 "        --service named --one-at-a-time\n",
	 .options = DEPLOY YES},
	{.name = "deploy copy",
	 .operand = "NODE [DIR...]",
	 .run = deploy_copy,
	 .page = "deploy",
	 .help = "Sets up the deployments of NODE on this machine, or only those of each DIR.\n"
		 "NODE is a present or former member, or this machine. The command shows what\n"
		 "it will run, and asks. For root.\n"
		 "\n"
		 "  # huffctl deploy copy one\n",
	 .options = YES MOUNT},
	{.name = "deploy status",
	 .run = deploy_status,
	 .page = "deploy",
	 .help = "Shows the deployments of all members, with local edits and saved copies. It\n"
		 "waits for those that are behind, and exits with 1 unless all are ok. For root.\n"
		 "\n"
		 "  # huffctl deploy status\n",
	 .options =
		 "timeout: how long to wait (default 12s for each answer)\n" MOUNT},
	{.name = "deploy remove",
	 .operand = "DIR",
	 .run = deploy_remove,
	 .page = "deploy",
	 .locate = LOCATE_IN_COMMAND,
	 .help = "Ends a deployment on this machine. DIR keeps its files. For root.\n"
		 "\n"
		 "  # huffctl deploy remove /etc/nginx\n",
	 .options = MOUNT},
	{.name = "deploy run",
	 .operand = "SOURCE DIR",
	 .run = deploy_run,
	 .page = "deploy",
	 .help = "Keeps DIR up to date in the foreground, as the unit of deploy add does.\n"
		 "It does not ask before it replaces files. For root.\n"
		 "\n"
		 "  # huffctl deploy run --once /mnt/kv/nginx /etc/nginx --check 'nginx -t -q'\n",
	 .options =
		 DEPLOY "once: make one attempt, and fail if it is rejected\n"},
	{.name = "watch",
	 .operand = "[PATH]",
	 .run = watch_run,
	 .page = "keys",
	 .locate = LOCATE_BY_OPERAND,
	 .has_command = true,
	 .summary = "print changes, and run a command after them",
	 .help = "Prints each change at or below PATH, also across restarts of the\n"
		 "daemon. COMMAND runs at the start, unless --from is given, and after\n"
		 "each burst of changes. An ordinary user must be able to read PATH, and\n"
		 "learns only that something has changed.\n"
		 "\n"
		 "  # huffctl watch /mnt/kv/nginx -- systemctl reload nginx\n",
	 .options = "wait: wait for the daemon and a quorum at the start\n"
		    "from: start with the event of this revision\n"
		    "json: print a JSON object for each event\n" MOUNT},
	{.name = "lock",
	 .operand = "FILE",
	 .run = lock_run,
	 .page = "lock",
	 .needs_command = true,
	 .locate = LOCATE_BY_OPERAND,
	 .has_command = true,
	 .summary = "run a command on one machine at a time",
	 .help = "Waits for the lock on FILE, runs COMMAND, and returns its status. If the\n"
		 "lock is lost, it ends COMMAND and its descendants before another holder\n"
		 "starts its own, and exits with 79. HUFFLERAFT_FENCE has the fencing number.\n"
		 "\n"
		 "  # mkdir -p -m 700 /mnt/kv/locks\n"
		 "  # huffctl lock /mnt/kv/locks/backup -- backup --all\n",
	 .options =
		 "no-wait: exit with 75 if the lock is held\n"
		 "timeout: exit with 75 if it is still held after this time\n"
		 "busy-status: for a held lock, exit silently with N instead of 75\n" MOUNT},
	{.name = "locks",
	 .run = status_list_locks,
	 .page = "lock",
	 .summary = "list who holds and who waits for locks",
	 .help = "Lists the file locks of all machines. A file's holders come before\n"
		 "its waiters. Only root and the daemon's user see paths.\n"
		 "\n"
		 "  $ huffctl locks\n",
	 .options = "json: print JSON\n" MOUNT},
	{.name = "get",
	 .operand = "PATH",
	 .run = get_run,
	 .page = "keys",
	 .locate = LOCATE_BY_OPERAND,
	 .summary = "print a file's value and revision, or a directory's keys",
	 .help = "Prints a file's value, and on standard error the revision of that\n"
		 "value, for put --if-rev. Exits with 1 if the file is missing.\n"
		 "Outside a mount, a PATH such as app/port starts at the mount's root.\n"
		 "\n"
		 "  $ port=$(huffctl get -q app/port)\n"
		 "  $ huffctl get -r app\n",
	 .options =
		 "recursive: print all keys and values below PATH, of one moment\n"
		 "quiet: omit the revision\n"
		 "print-revision: print only the revision, on standard output\n"
		 "json: print the value and the revision in one object\n" MOUNT},
	{.name = "put",
	 .operand = "PATH [VALUE]",
	 .run = transaction_put,
	 .page = "keys",
	 .locate = LOCATE_BY_OPERAND,
	 .summary = "store a value in a file, atomically",
	 .help = "Stores exactly VALUE, or else standard input, and creates missing parent\n"
		 "directories. All users can see arguments, so give secrets on standard\n"
		 "input. Outside a mount, a PATH such as app/port starts at the mount's\n"
		 "root. With --if-rev, exits with 7 if the file has another revision.\n"
		 "\n"
		 "  $ huffctl put app/port 8080 --if-rev 42\n",
	 .options =
		 "if-rev: only if the file has this revision (0: is missing)\n"
		 "ttl: remove the file after this time, such as 30s\n"
		 "ephemeral: remove the file when this node's session ends\n" MOUNT},
	{.name = "delete",
	 .operand = "PATH",
	 .run = transaction_delete,
	 .page = "keys",
	 .locate = LOCATE_BY_OPERAND,
	 .summary = "remove a file",
	 .help = "Removes a file, but no directory. Outside a mount, a PATH such as\n"
		 "app/port starts at the mount's root. With --if-rev, exits with 7 if\n"
		 "the file has another revision.\n"
		 "\n"
		 "  $ huffctl delete app/port\n",
	 .options = "if-rev: only if the file has this revision\n" MOUNT},
	{.name = "txn",
	 .run = transaction_run,
	 .page = "keys",
	 .locate = LOCATE_BY_OPERAND,
	 .summary = "apply the JSON transaction on stdin",
	 .help = "Compares files, and then puts and deletes several as one change.\n"
		 "Paths start at the mount's root. Exits with 7 if a comparison fails.\n"
		 "For root and the daemon's user; see .txn in huffleraft-control(7).\n"
		 "\n"
		 "  # echo '{\"compare\": [{\"path\": \"a\", \"value\": \"blue\"}],\n"
		 "           \"put\": [{\"path\": \"a\", \"value\": \"green\"}]}' | huffctl txn\n",
	 .options = MOUNT},
	{.heading = "Maintain and repair:",
	 .name = "member list",
	 .run = status_list_members,
	 .page = "cluster",
	 .summary = "list, add, remove or promote members",
	 .help = "Lists the members as this node sees them. LAG is the number of the\n"
		 "leader's log entries that a member lacks.\n"
		 "\n"
		 "  $ huffctl member list --json\n",
	 .options = ANY_NODE "json: print JSON\n"},
	{.name = "member add",
	 .operand = "HOST[:PORT]",
	 .run = member_add,
	 .page = "cluster",
	 .help = "Adds a node that is running with an empty data directory, and waits\n"
		 "until it has caught up. Interrupting huffctl does not cancel that.\n"
		 "\n"
		 "  # huffctl member add 10.0.0.4\n",
	 .options = "learner: add a member that does not vote\n" MOUNT},
	{.name = "member remove",
	 .operand = "MEMBER",
	 .run = member_remove,
	 .page = "cluster",
	 .help = "Removes a member, unless the others would have no quorum. MEMBER is\n"
		 "an address, a name or an ID, and need not be running.\n"
		 "\n"
		 "  # huffctl member remove n3\n",
	 .options = MOUNT},
	{.name = "member promote",
	 .operand = "MEMBER",
	 .run = member_promote,
	 .page = "cluster",
	 .help = "Makes a learner a voter. MEMBER is an address, a name or an ID.\n"
		 "\n"
		 "  # huffctl member promote n4\n",
	 .options = MOUNT},
	{.name = "leader",
	 .operand = "[MEMBER]",
	 .run = member_leader,
	 .page = "cluster",
	 .summary = "show the leader, or transfer leadership",
	 .help = "Prints the leader's name and address. With MEMBER, which is an\n"
		 "address, a name or an ID, transfers leadership to that voter.\n"
		 "\n"
		 "  # huffctl leader n2\n",
	 .options = MOUNT},
	{.name = "reload",
	 .operand = "[PID]",
	 .run = reload_run,
	 .page = "cluster",
	 .locate = LOCATE_IN_COMMAND,
	 .summary = "switch to the installed program and settings",
	 .help = "Switches a node that runs with --keep-mount to the installed program and\n"
		 "the current configuration. Open files and locks continue. Instead of a\n"
		 "mount, you can give the PID of the node's keeper, the daemon's parent.\n"
		 "\n"
		 "  # huffctl reload\n",
	 .options = ANY_NODE},
	{.name = "upgrade finish",
	 .run = member_finish_upgrade,
	 .page = "cluster",
	 .summary = "finish an upgrade, irreversibly",
	 .help = "Raises the cluster version to the newest one. All members must be\n"
		 "running and support it. Afterwards, no node can be downgraded.\n"
		 "\n"
		 "  # huffctl upgrade finish\n",
	 .options = MOUNT},
	{.name = "check",
	 .run = tree_check_run,
	 .page = "cluster",
	 .summary = "compare the members, or check a stopped node",
	 .help = "Makes every member hash its tree at one revision, while writes go on.\n"
		 "Exits with 4 if a member differs, and with 75 if one does not answer.\n"
		 "For root and the daemon's user.\n"
		 "\n"
		 "  # huffctl check --cluster\n",
	 .options = "cluster: compare the running members\n" MOUNT},
	{.name = "check",
	 .run = inspect_check,
	 .page = "repair",
	 .help = "Checks that the records of a stopped node's database agree with each\n"
		 "other. Changes nothing, and exits with 4 if it has findings.\n"
		 "For running nodes, see huffctl help check --cluster.\n"
		 "\n"
		 "  # huffctl check --data-dir /var/lib/huffleraft/default\n",
	 .options = DATA_DIR},
	{.name = "verify",
	 .run = inspect_verify,
	 .page = "repair",
	 .summary = "verify the checksums of a stopped node",
	 .help = "Verifies the checksums of a stopped node's vote, Raft log and database.\n"
		 "Changes nothing, and exits with 4 if a file is corrupt.\n"
		 "\n"
		 "  # huffctl verify --data-dir /var/lib/huffleraft/default\n",
	 .options = DATA_DIR},
	{.name = "export",
	 .run = export_run,
	 .page = "repair",
	 .summary = "write a stopped node's files as a tar archive",
	 .help = "Writes a stopped node's tree as a tar archive, including the changes\n"
		 "that are only in its Raft log. It needs no other node.\n"
		 "\n"
		 "  # (set -C; huffctl export >files.tar)\n",
	 .options = DATA_DIR},
	{.name = "recover",
	 .run = recover_run,
	 .page = "repair",
	 .locate = LOCATE_NAMED_DATA_DIR,
	 .summary = "make a stopped node a new cluster of one",
	 .help = "Makes a stopped node a new cluster of one, after a majority of the\n"
		 "voters is lost for good. Changes that this node lacks are lost.\n"
		 "Other nodes join the new cluster with empty data directories.\n"
		 "\n"
		 "  # huffctl recover --data-dir /var/lib/huffleraft/default\n",
	 .options = DATA_DIR YES},
	{.name = "dump",
	 .run = inspect_dump,
	 .page = "repair",
	 .summary = "print a stopped node's records as text",
	 .help = "Prints each record of a stopped node's database in hexadecimal.\n"
		 "Nodes that have applied the same entries print the same output.\n"
		 "\n"
		 "  # huffctl dump --data-dir /var/lib/huffleraft/default | sha256sum\n",
	 .options = DATA_DIR},
	{0},
};

const struct command_option *command_find_option(const char *name, size_t len)
{
	const struct command_option *o = command_options;

	while (strncmp(o->name, name, len) != 0 || o->name[len] != '\0') {
		o++;
		CHECK(o->name != NULL);
	}
	return o;
}

bool command_accepts(const struct subcommand *c, const char *option)
{
	const size_t len = strlen(option);

	for (const char *at = c->options; *at != '\0';
	     at = strchr(at, '\n') + 1) {
		if (strncmp(at, option, len) == 0 && at[len] == ':') {
			return true;
		}
	}
	return false;
}

bool command_requires(const struct subcommand *c, const char *option)
{
	return command_accepts(c, option) &&
	       (strcmp(option, "to") == 0 || strcmp(option, "before") == 0 ||
		strcmp(option, "cluster") == 0);
}

bool command_begins_with(const struct subcommand *c, const char *word)
{
	const size_t len = strcspn(c->name, " ");

	return strlen(word) == len && strncmp(c->name, word, len) == 0;
}
