/*
 * Fuzzes the control files with arbitrary lookups, and with member names and
 * addresses that peers could send. Every file must be readable, and the JSON
 * files must parse. The input is:
 *
 *   1 byte       the number of members
 *   per member   flags, then a name and an address, each after its length
 *   the rest     names, each looked up in the result of the previous one
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include <jansson.h>

#include "cluster/node/metrics.h"
#include "fs/control/last_error.h"
#include "fs/control_ops/table.h"
#include "store/base/check.h"
#include "tests/fuzz/fuzz.h"

enum { VOTER = 1 << 0, LEADER = 1 << 1, TEXT_MAX = 48, DEPTH_MAX = 16 };

static struct node_member members[NODE_MEMBERS_MAX];
static unsigned n_members;

/* ---- The node --------------------------------------------------------- */

/* These replace the real functions through --wrap. */
/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
unsigned __wrap_node_members(struct node *node,
			     struct node_member out[NODE_MEMBERS_MAX]);
void __wrap_node_status(struct node *node, struct node_status *out);
void __wrap_node_metrics(struct node *node, struct node_metrics *out);
uint64_t __wrap_node_check_index(struct node *node);
int __wrap_locks_json(const struct control *control, uid_t uid, char **text);

/* A check has begun, so .ctl/check lists the members. */
uint64_t __wrap_node_check_index(struct node *)
{
	return 1;
}

void __wrap_node_metrics(struct node *, struct node_metrics *out)
{
	*out = (struct node_metrics){0};
}

/* There is no store to list. */
int __wrap_locks_json(const struct control *, uid_t, char **text)
{
	*text = check_strdup("");
	return 0;
}

unsigned __wrap_node_members(struct node *,
			     struct node_member out[NODE_MEMBERS_MAX])
{
	memcpy(out, members, sizeof(members));
	return n_members;
}

void __wrap_node_status(struct node *, struct node_status *out)
{
	*out = (struct node_status){.id = 1};
	memcpy(out->name, members[0].name, sizeof(out->name));
	memcpy(out->address, members[0].address, sizeof(out->address));
	memcpy(out->reason, members[1].name, sizeof(members[1].name));
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

/* Reads printable text without spaces, which is all that wire.c accepts. */
static void get_text(struct fuzz_input *in, char *out)
{
	size_t len;
	const uint8_t *bytes = fuzz_bytes(in, fuzz_u8(in) % TEXT_MAX, &len);
	size_t i;

	for (i = 0; i < len; i++) {
		out[i] = (char)('!' + bytes[i] % ('~' - '!' + 1));
	}
	out[len] = '\0';
}

static void get_members(struct fuzz_input *in)
{
	unsigned i;

	memset(members, 0, sizeof(members));
	n_members = fuzz_u8(in) % (NODE_MEMBERS_MAX + 1);
	for (i = 0; i < n_members; i++) {
		uint8_t flags = fuzz_u8(in);

		members[i].id = i + 1;
		members[i].voter = (flags & VOTER) != 0;
		members[i].leader = (flags & LEADER) != 0;
		members[i].error = -(int)(flags >> 2);
		get_text(in, members[i].name);
		get_text(in, members[i].address);
	}
}

/* ---- Checks ----------------------------------------------------------- */

static void read_one(struct control *control, uint64_t ino, bool is_json)
{
	struct inode inode;
	char *text = NULL;
	size_t len;
	json_t *root;
	int rv = control_getattr(control, ino, &inode);

	if (rv != 0) {
		CHECK(rv == -ENOENT);
		CHECK(control_read(control, ino, 0, &text) == -ENOENT);
		return;
	}
	CHECK(inode.ino == ino &&
	      inode.size == control_file_of(control, ino)->size);
	rv = control_read(control, ino, 0, &text);
	CHECK(rv == (S_ISDIR(inode.mode) ? -EISDIR : 0));
	if (rv == 0) {
		len = strlen(text);
		CHECK(len == 0 || text[len - 1] == '\n');
		root = is_json ? json_loadb(text, len, 0, NULL) : NULL;
		CHECK((root != NULL) == is_json);
		json_decref(root);
		free(text);
	}
}

/* Checks that each listed entry matches its lookup and its attributes. */
static void list(struct control *control, uint64_t dir)
{
	struct control_name names[CONTROL_NAMES_MAX];
	struct inode inode;
	int n = control_list(control, dir, names);
	int i;

	CHECK(n <= CONTROL_NAMES_MAX);
	for (i = 0; i < n; i++) {
		CHECK(names[i].ino >= CONTROL_INO_MIN);
		CHECK(strlen(names[i].name) < sizeof(names[i].name));
		CHECK(control_find(control, dir, names[i].name) ==
		      names[i].ino);
		CHECK(control_getattr(control, names[i].ino, &inode) == 0);
		CHECK((inode.mode & S_IFMT) == names[i].type);
		read_one(control, names[i].ino, false);
		fuzz_accept();
	}
}

static void look_up(struct control *control, struct fuzz_input *in)
{
	uint64_t ino = STORE_ROOT_INO;
	uint64_t child;
	unsigned i;
	char *name;

	for (i = 0; i < DEPTH_MAX && in->left > 0; i++) {
		name = fuzz_text(in);
		child = control_find(control, ino, name);
		if (child != 0) {
			CHECK(ino != STORE_ROOT_INO ||
			      control_is_reserved(ino, name));
			read_one(control, child,
				 strcmp(name, ".status.json") == 0 ||
					 strcmp(name, ".members") == 0);
			ino = child;
		} else {
			ino = STORE_ROOT_INO;
		}
		free(name);
	}
	read_one(control, CONTROL_INO_MIN + fuzz_u16(in), false);
}

void fuzz_one(const uint8_t *data, size_t size)
{
	static struct last_errors last_errors;
	static struct control instance;
	struct fuzz_input in = {data, size};
	struct control *control = &instance;
	static const char *const json[] = {".status.json", ".members"};
	size_t i;

	last_error_init(&last_errors);
	control_init(control, control_files, &last_errors);
	get_members(&in);
	for (i = 0; i < ARRAY_SIZE(json); i++) {
		read_one(control,
			 control_find(control, STORE_ROOT_INO, json[i]), true);
	}
	/* Read all but the members' files, so a missing fake always fails. */
	for (i = 0; i < control->files_n; i++) {
		read_one(control, CONTROL_INO_MIN + i, false);
	}
	list(control, control_find(control, STORE_ROOT_INO, ".join"));
	look_up(control, &in);
	last_error_fini(&last_errors);
}

void fuzz_make_seeds(void)
{
	static const char one[] = "\1\3\2n1\7a.b:874.join\0`-a9WVS\0role\0"
				  ".status\0.leader\0.error";
	static const char two[] = "\2\0\2\"\\\3x:1\1\2n2\3y:2.members\0.join";

	fuzz_seed("one", one, sizeof(one) - 1);
	fuzz_seed("two", two, sizeof(two) - 1);
}
