/*
 * Fuzzes what huffctl does with the control files. The input is the texts of
 * .status.json, .members, .health and .error, separated by NULs. The output
 * must contain no control character other than newlines.
 */
#include <stdlib.h>
#include <string.h>

#include "fs/control/health.h"
#include "fs/control/status.h"
#include "fs/huffctl/admin/diagnose.h"
#include "fs/huffctl/admin/table.h"
#include "fs/huffctl/client/report.h"
#include "store/base/check.h"
#include "tests/fuzz/fuzz.h"

static void print(const json_t *json)
{
	const struct machine machine = {.now_s = 1800000000, .kernel = "6.1"};
	struct report *report = check_malloc(sizeof(*report));
	char *text = NULL;
	size_t len = 0;
	FILE *f = open_memstream(&text, &len);
	json_t *diagnosis;
	json_t *utf8;

	CHECK(f != NULL);
	report_parse(json, report);
	table_print_status(&(struct page){f, true}, report);
	(void)diagnose(report, &machine, &diagnosis);
	table_print_findings(&(struct page){f, true}, diagnosis);
	json_decref(diagnosis);
	CHECK(fclose(f) == 0);
	utf8 = json_stringn(text, len);
	CHECK(utf8 != NULL);
	for (const uint8_t *c = (uint8_t *)text; *c != '\0'; c++) {
		CHECK(*c == '\n' || (*c >= ' ' && *c != 0x7f));
		CHECK(c[0] != 0xc2 || c[1] >= 0xa0);
	}
	json_decref(utf8);
	free(text);
	free(report);
}

void fuzz_one(const uint8_t *data, size_t size)
{
	struct fuzz_input in = {.at = data, .left = size};
	char *status = fuzz_text(&in);
	char *members = fuzz_text(&in);
	char *health = fuzz_text(&in);
	char *error = fuzz_text(&in);
	json_t *json = report_combine(status, members, health);
	const char *reason = report_reason(error, "h:1", 0);

	CHECK(reason == NULL || strlen(reason) < strlen(error));
	if (json != NULL) {
		print(json);
		fuzz_accept();
	}
	json_decref(json);
	free(status);
	free(members);
	free(health);
	free(error);
}

static struct health health_of(const struct node_status *status)
{
	static const struct health_mount not_mounted;
	struct health health;

	health_examine(status, &not_mounted, &health);
	return health;
}

static void seed(const char *name, const struct node_status *status,
		 const struct node_member *members, unsigned n)
{
	const struct health health = health_of(status);
	char *texts[] = {
		status_json(status, &health, 0),
		status_members(members, n),
		health_text(&health),
	};
	char *input;
	int len = asprintf(&input, "%s%c%s%c%s%c%s", texts[0], 0, texts[1], 0,
			   texts[2], 0,
			   "2027-01-15T08:00:00Z join /.join/h:1: a reason\n");

	CHECK(len > 0);
	fuzz_seed(name, input, (size_t)len);
	free(input);
	for (size_t i = 0; i < ARRAY_SIZE(texts); i++) {
		free(texts[i]);
	}
}

void fuzz_make_seeds(void)
{
	static const struct node_member members[] = {
		{.id = 1,
		 .name = "n1",
		 .address = "h:1",
		 .voter = true,
		 .leader = true,
		 .reachable = true,
		 .match = 9,
		 .newest_version = 2},
		{.id = 2,
		 .name = "n2",
		 .address = "h:2",
		 .voter = true,
		 .reachable = true,
		 .match = 7,
		 .round_trip_us = 300,
		 .clock_offset_ms = 5000},
		{.id = 3, .address = "h:3", .learner = true},
	};
	static const struct node_status leader = {
		.id = 1,
		.state = NODE_LEADER,
		.has_quorum = true,
		.voters = 2,
		.voters_reachable = 2,
		.cluster_version = 1,
		.has_certificate = true,
		.cert_expiry_s = 1800000001,
		.sync_us = 500,
		.quota = {.bytes = 9, .bytes_max = 10},
	};
	static const struct node_status unjoined = {.state = NODE_UNJOINED};

	seed("leader", &leader, members, ARRAY_SIZE(members));
	seed("unjoined", &unjoined, NULL, 0);
}
