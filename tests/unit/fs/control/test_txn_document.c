/* Tests the JSON documents of .txn. Here, ' stands for " in a document. */
#include "fs/control/txn_document.h"
#include "store/base/check.h"
#include "store/format/transaction.h"
#include "tests/lib/test.h"

struct parsed {
	struct txn_document document;
	struct transaction transaction;
	uint8_t *data;
	struct err err;
};

static void clear(struct parsed *p)
{
	txn_document_clear(&p->document);
	free(p->data);
	*p = (struct parsed){0};
}

/* Appends one byte at a time. Returns -EAGAIN if the document has not ended. */
static int parse(struct parsed *p, const char *text)
{
	size_t len;
	int rv = 0;

	for (const char *at = text; rv == 0 && *at != '\0'; at++) {
		rv = txn_document_append(&p->document, *at == '\'' ? "\"" : at,
					 1, &p->err);
	}
	if (rv != 0 || !p->document.scan.ended) {
		return rv != 0 ? rv : -EAGAIN;
	}
	rv = txn_document_encode(&p->document, &p->data, &len, &p->err);
	return rv != 0 ? rv : transaction_decode(&p->transaction, p->data, len);
}

TEST(every_key_reaches_its_step)
{
	struct parsed p = {0};
	const struct transaction_step *s = p.transaction.steps;

	assert_int_equal(
		parse(&p,
		      "\n{'delete':['f'],'put':[{'path':'d','value':'\\u0000"
		      "}','ttl':'2m','ephemeral':true,'mode':'0600'},"
		      "{'path':'e','value':''}],'compare':[{'path':'a',"
		      "'rev':9007199254740993},{'path':'b','exists':true},"
		      "{'path':'c','exists':false}]}\n"),
		0);
	assert_int_equal(p.transaction.n, 6);
	assert_int_equal(s[0].revision, 9007199254740993);
	assert_int_equal(s[1].op, TRANSACTION_IF_EXISTS);
	assert_int_equal(s[2].op, TRANSACTION_IF_ABSENT);
	assert_int_equal(s[3].value_len, 2);
	assert_memory_equal(s[3].value, "\0}", 2);
	assert_int_equal(s[3].ttl_ms, 120000);
	assert_int_equal(s[3].mode, 0600);
	assert_true(s[3].ephemeral);
	assert_int_equal(s[4].mode, 0644);
	assert_false(s[4].ephemeral);
	assert_int_equal(s[5].op, TRANSACTION_DELETE);
	clear(&p);
}

TEST(base64_must_be_padded_and_may_have_newlines)
{
	static const char *const cases[][2] = {
		{"", ""},
		{"YQ==", "a"},
		{"YWI=", "ab"},
		{"+/+/", "\373\377\277"},
		{"YW\\nJj\\n", "abc"},
		{"YQ", NULL},
		{"YQ=", NULL},
		{"Y===", NULL},
		{"YWJj=", NULL},
		{"YQ==YQ==", NULL},
		{"YW-j", NULL},
		{"YWJ\\u0000", NULL},
	};
	struct parsed p = {0};
	const struct transaction_step *s = p.transaction.steps;
	char text[128];

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		const char *value = cases[i][1];

		(void)snprintf(text, sizeof(text),
			       "{'compare':[{'path':'a','value_base64':'%s'}]}",
			       cases[i][0]);
		assert_int_equal(parse(&p, text), value != NULL ? 0 : -EINVAL);
		if (value != NULL) {
			assert_int_equal(s->value_len, strlen(value));
			assert_memory_equal(s->value, value, s->value_len);
		}
		clear(&p);
	}
}

TEST(a_byte_order_mark_is_skipped)
{
	struct parsed p = {0};

	assert_int_equal(parse(&p, "\xef\xbb\xbf{'delete':['a']}\r\n"), 0);
	assert_int_equal(p.transaction.n, 1);
	clear(&p);
}

TEST(an_invalid_document_ends_and_names_its_cause)
{
	static const char *const cases[][2] = {
		{"[", "must be a JSON object"},
		{"\xef\xbb\xbf[", "must be a JSON object"},
		{"\xef\xbb{}", "invalid JSON"},
		{"\xff\xfe{", "save it as UTF-8"},
		{"{'put':[}", "invalid JSON at line 1, column 9"},
		{"{'put':[{'path':'a}]}\n", "invalid JSON"},
		{"{}{}", "end of file expected"},
		{"{'put':[],'put':[]}", "duplicate"},
		{"{'put\\u0000':[]}", "NUL"},
		{"{'get':[]}", "unknown key \"get\""},
		{"{'put':{}}", "\"put\" must be an array"},
		{"{'put':['a']}", "put[0]: the element must be an object"},
		{"{'delete':['a',1]}", "delete[1]: the path must be a string"},
		{"{'delete':['/a']}", "must be relative"},
		{"{'compare':[{'path':'a'}]}", "exactly one"},
		{"{'compare':[{'path':'a','rev':1,'value':''}]}",
		 "exactly one"},
		{"{'compare':[{'path':'a','rev':-1}]}", "\"rev\""},
		{"{'compare':[{'path':'a','rev':1.0}]}", "\"rev\""},
		{"{'compare':[{'path':'a','exists':0}]}", "\"exists\""},
		{"{'put':[{'path':'a','rev':1}]}", "unknown key \"rev\""},
		{"{'put':[{'path':'a'}]}", "either"},
		{"{'put':[{'path':'a','value':1}]}", "either"},
		{"{'put':[{'path':'a','value':'','value_base64':''}]}",
		 "either"},
		{"{'put':[{'path':'a','value':'','mode':600}]}", "\"mode\""},
		{"{'put':[{'path':'a','value':'','mode':'680'}]}", "\"mode\""},
		{"{'put':[{'path':'a','value':'','ttl':'0'}]}", "\"ttl\""},
		{"{'put':[{'path':'a','value':'','ttl':'1\\u0000'}]}",
		 "\"ttl\""},
		{"{'put':[{'path':'a','value':'','ephemeral':1}]}", "true or"},
		{"{'put':[{'path':'a','value':'','parent_umask':77}]}",
		 "octal"},
		{"{'put':[{'path':'a','value':'','parent_umask':'1000'}]}",
		 "exceeds 0777"},
	};
	struct parsed p = {0};

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		if (parse(&p, cases[i][0]) != -EINVAL ||
		    strstr(p.err.text, cases[i][1]) == NULL) {
			fail_msg("%s: %s", cases[i][0], p.err.text);
		}
		clear(&p);
	}
}

TEST(brackets_in_strings_do_not_end_a_document)
{
	struct parsed p = {0};

	assert_int_equal(parse(&p, "{'delete':['\\']}','\\\\']"), -EAGAIN);
	assert_int_equal(parse(&p, "}"), 0);
	clear(&p);
}

/* Repeats `text` after `start` until that has a result. */
static int repeat(const char *start, const char *text)
{
	struct parsed p = {0};
	int rv = parse(&p, start);

	while (rv == -EAGAIN) {
		rv = parse(&p, text);
	}
	assert_true(p.document.capacity <= TXN_DOCUMENT_MAX + 1);
	clear(&p);
	return rv;
}

TEST(an_endless_document_is_refused)
{
	assert_int_equal(repeat("", " "), -EFBIG);
	assert_int_equal(repeat("{'put':[", "{},"), -EFBIG);
	assert_int_equal(repeat("{'put':", "["), -EINVAL);
}

static void append(struct parsed *p, const char *text)
{
	assert_int_equal(
		txn_document_append(&p->document, text, strlen(text), &p->err),
		0);
}

/* The scan ends at the nesting, and so does not count the comparisons. */
TEST(valid_json_that_is_nested_too_deeply_is_refused)
{
	enum { DEPTH = 64, COMPARISONS = 1000 };
	struct parsed p = {0};

	assert_int_equal(parse(&p, "{'delete':"), -EAGAIN);
	for (int i = 0; i < 2 * DEPTH; i++) {
		append(&p, i < DEPTH ? "[" : "]");
	}
	append(&p, ",\"compare\":[");
	for (int i = 0; i < COMPARISONS; i++) {
		append(&p, "{\"path\":\"a\",\"rev\":1},");
	}
	assert_int_equal(parse(&p, "{'path':'a','rev':1}]}"), -EINVAL);
	assert_non_null(strstr(p.err.text, "nested too deeply"));
	clear(&p);
}

#define MAKE "{'edit':[{'op':'make','path':'a','mode':'0644','mtime_ns':0,"

TEST(an_invalid_edit_is_explained)
{
	static const char *const cases[][2] = {
		{"{'edit':[1]}", "\"op\" is missing"},
		{"{'edit':[{'op':'copy','path':'a'}]}", "or unknown"},
		{"{'edit':[{'op':'remove','path':'a','uid':0}]}", "not belong"},
		{"{'edit':[{'op':'remove','path':'a','if_from_inode':2}]}",
		 "not belong"},
		{"{'edit':[{'op':'remove','path':'a','if_parent':0}]}",
		 "inode number"},
		{"{'edit':[{'op':'remove','path':'a','if_inode':-1}]}",
		 "inode number"},
		{"{'edit':[{'op':'remove','path':'a','if_unlocked':1}]}",
		 "true or false"},
		{"{'edit':[],'claim':'a b'}", "printable"},
		{"{'edit':[],'claim':1}", "printable"},
		{"{'edit':[{'op':'remove','path':'.'}]}", "a component"},
		{"{'edit':[{'op':'remove','path':'a'}],'delete':['b']}",
		 "mixed"},
		{"{'edit':[{'op':'link','path':'a','value':'../b'}]}",
		 "a component"},
		{"{'edit':[{'op':'move','path':'a','value':'.txn'}]}",
		 "reserved"},
		{"{'edit':[{'op':'removexattr','path':'a','name':'security.a'}]}",
		 "must begin"},
		{"{'edit':[{'op':'setxattr','path':'a','value':'','name':'user.huffleraft.ttl'}]}",
		 "must begin"},
		{MAKE "'type':'file','value':'','uid':-1,'gid':0}]}",
		 "numeric"},
		{MAKE "'type':'file','value':'','uid':4294967295,'gid':0}]}",
		 "out of range"},
		{MAKE "'type':'device','value':'','uid':0,'gid':0}]}",
		 "\"type\""},
		{MAKE "'type':'dir','value':'v','uid':0,'gid':0}]}",
		 "has a value"},
		{MAKE "'type':'symlink','value':'','uid':0,'gid':0}]}",
		 "target"},
	};
	struct parsed p = {0};

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		assert_int_equal(parse(&p, cases[i][0]), -EINVAL);
		assert_non_null(strstr(p.err.text, cases[i][1]));
		clear(&p);
	}
}

TEST(a_guard_and_a_claim_are_encoded)
{
	struct parsed p = {0};
	const struct transaction_guard *guard = &p.transaction.steps[0].guard;

	assert_int_equal(
		parse(&p,
		      "{'claim':'ann','edit':[{'op':'move','path':'a',"
		      "'value':'b','if_parent':1,'if_inode':0,'if_from_parent':2,"
		      "'if_from_inode':3,'if_unlocked':true}]}"),
		0);
	assert_string_equal(p.transaction.claim, "ann");
	assert_int_equal(guard->at.parent, 1);
	assert_int_equal(guard->at.ino, TRANSACTION_NO_INODE);
	assert_int_equal(guard->from.parent, 2);
	assert_int_equal(guard->from.ino, 3);
	assert_true(guard->is_unlocked);
	clear(&p);
}
