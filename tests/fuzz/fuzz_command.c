/*
 * Fuzzes the command decoder. An accepted batch must re-encode to the same
 * bytes and hold as many commands as its header says.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "store/base/bytes.h"
#include "store/base/check.h"
#include "store/format/command.h"
#include "tests/fuzz/fuzz.h"

enum { SEED_MAX = 4096, TYPE_RESERVED = 2 };

static void check_inside(const void *at, size_t len, const uint8_t *buf,
			 size_t size)
{
	if (at != NULL && len > 0) {
		CHECK((const uint8_t *)at >= buf);
		CHECK(len <= size);
		CHECK((const uint8_t *)at <= buf + size - len);
	}
}

static void check_command(const struct command *c, const uint8_t *buf,
			  size_t size)
{
	check_inside(c->name, c->name_len, buf, size);
	check_inside(c->new_name, c->new_name_len, buf, size);
	check_inside(c->data, c->data_len, buf, size);
	CHECK((c->session != 0 && c->seq != 0) ==
	      (c->type != COMMAND_RAISE_VERSION &&
	       c->type != COMMAND_USE_LEASES));
	CHECK(c->floor <= c->seq);
	CHECK(c->name_len <= COMMAND_NAME_MAX);
	CHECK(c->new_name_len <= COMMAND_NAME_MAX);
	CHECK(c->data_len <= COMMAND_DATA_MAX);
	CHECK(c->count <= COMMAND_RESERVE_MAX);
	CHECK(c->type != COMMAND_LOCK || lock_is_valid(&c->lock));
}

void fuzz_one(const uint8_t *data, size_t size)
{
	uint8_t *buf = fuzz_copy(data, size);
	uint8_t *again = check_malloc(COMMAND_HEADER + size);
	struct command_reader reader;
	struct command_batch batch;
	struct command c;
	int rv = command_reader_init(&reader, buf, size);

	command_batch_begin(&batch, again, COMMAND_HEADER + size);
	if (rv == 0) {
		batch.limits = reader.limits;
		CHECK(reader.n <= COMMAND_BATCH_MAX);
	}
	while (rv == 0 && reader.n > 0) {
		rv = command_reader_next(&reader, &c);
		if (rv == 0) {
			check_command(&c, buf, size);
			command_batch_add(&batch, &c);
		}
	}
	CHECK(rv == 0 || rv == -EBADMSG || rv == -EOPNOTSUPP);
	if (rv == 0) {
		CHECK(reader.left == 0);
		CHECK(command_batch_end(&batch, reader.time_ns) == size);
		CHECK(memcmp(again, buf, size) == 0);
		fuzz_accept();
	}
	free(again);
	free(buf);
}

/* ---- Seeds ------------------------------------------------------------ */

/* Returns a command with every field set. */
static struct command full_command(enum command_type type)
{
	return (struct command){
		.type = type,
		.session = 0x5e55,
		.seq = 9,
		.floor = 8,
		.ino = 2,
		.parent = 1,
		.new_parent = 3,
		.name = "name",
		.name_len = 4,
		.new_name = "new",
		.new_name_len = 3,
		.mode = S_IFIFO | 0644,
		.count = 16,
		.node_id = 0x40de,
		.target = 7,
		.offset = 4096,
		.size = 100,
		.set = COMMAND_SET_SIZE,
		.data = (const uint8_t *)"12345678",
		.data_len = 8,
		.lock = {.end = LOCK_END_MAX,
			 .owner = 4,
			 .kind = LOCK_KIND_POSIX,
			 .type = LOCK_TYPE_EXCLUSIVE},
	};
}

void fuzz_make_seeds(void)
{
	const struct command configure = full_command(COMMAND_CONFIGURE);
	struct command_batch batch;
	uint8_t buf[SEED_MAX];
	unsigned type;

	command_batch_begin(&batch, buf, sizeof(buf));
	batch.limits.value_max = 1 << 20;
	for (type = COMMAND_SESSION_OPEN; type <= COMMAND_LOCK_CANCEL; type++) {
		struct command c = full_command((enum command_type)type);

		if (type != TYPE_RESERVED) {
			command_batch_add(&batch, &c);
		}
	}
	fuzz_seed("all", buf, command_batch_end(&batch, 1000000000));
	command_batch_begin(&batch, buf, sizeof(buf));
	command_batch_add(
		&batch,
		&(struct command){.type = COMMAND_RAISE_VERSION, .count = 2});
	fuzz_seed("version", buf, command_batch_end(&batch, 1000000000));
	command_batch_begin(&batch, buf, sizeof(buf));
	command_batch_add(&batch,
			  &(struct command){.type = COMMAND_USE_LEASES});
	fuzz_seed("leases", buf, command_batch_end(&batch, 1000000000));
	command_batch_begin(&batch, buf, sizeof(buf));
	command_batch_add(&batch, &configure);
	fuzz_seed("configure", buf, command_batch_end(&batch, 1000000000));
}
