/* Tests the integrity check's findings about the records of expiring files. */
#include "tests/lib/fixtures/corruption.h"
#include "tests/lib/test.h"

/* Stores a record, and expects this finding about it, or none for NULL. */
static void expect(struct corruption *c, uint64_t ino,
		   struct record_expiry expiry, const char *problem)
{
	struct raw_record record = {.exists = true};
	struct key key;

	key_inode(&key, ino);
	record.len = record_expiry_encode(&expiry, record.bytes);
	corruption_put(c, FAMILY_EXPIRY, &key, record.bytes, record.len);
	corruption_expect(c, problem == NULL
				     ? ""
				     : corruption_text("expiry of %llu: %s\n",
						       U(ino), problem));
	corruption_delete(c, FAMILY_EXPIRY, &key);
}

TEST(a_record_needs_a_regular_file_and_its_session, CORRUPTION_FIXTURE)
{
	const struct record_expiry valid = {1000, FIXTURE_SESSION, 1, 0};

	expect(c, c->small, valid, NULL);
	expect(c, c->dir, valid, "not a regular file with one link");
	expect(c, c->gone, valid, "there is no such inode");
	expect(c, c->small, (struct record_expiry){.session = 7},
	       "there is no session 0000000000000007");
	assert_int_equal(fixture_link(c->f, c->small, c->dir, "second"), 0);
	expect(c, c->small, valid, "not a regular file with one link");
}

TEST(impossible_values_are_found, CORRUPTION_FIXTURE)
{
	expect(c, c->small, (struct record_expiry){0}, "corrupt");
	expect(c, c->small, (struct record_expiry){.ttl_ms = UINT64_MAX},
	       "corrupt");
	expect(c, c->small, (struct record_expiry){.ttl_ms = 1, .renewed = 999},
	       "renewed by entry 999, which was not applied");
}
