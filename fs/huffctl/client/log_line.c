/* Parses the lines of the history; see log_line.h. */
#include "fs/huffctl/client/log_line.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

enum {
	FIELD_TIME,
	FIELD_NODE,
	FIELD_UID,
	FIELD_TYPE,
	FIELD_FIRST,
	FIELD_LAST,
	FIELDS,
	FIELD_MAX = 21, /* Bytes, with the space. */
};

int log_line_read(FILE *log, struct log_line *out)
{
	char line[LOG_LINE_CLAIM_MAX + FIELDS * FIELD_MAX + EVENT_LINE_MAX];
	char *text = fgets(line, sizeof(line), log);
	const char *fields[FIELDS];
	const char *claim;

	if (text == NULL || ferror(log)) {
		return ferror(log) ? -errno : 0;
	}
	claim = strchr(text, '\t') != NULL ? strsep(&text, "\t") : "";
	for (size_t i = 0; i < FIELDS; i++) {
		fields[i] = strsep(&text, " ");
	}
	if (text == NULL ||
	    event_line_parse(text, strlen(text), &out->watch) != 0 ||
	    out->watch.event.op == 0) {
		return -EBADMSG;
	}
	(void)text_escape(out->claim, sizeof(out->claim), claim, strlen(claim),
			  TEXT_MESSAGE);
	out->time_ns = MAX(strtoll(fields[FIELD_TIME], NULL, 10), 0);
	(void)snprintf(out->node, sizeof(out->node), "%s", fields[FIELD_NODE]);
	out->uid = fields[FIELD_UID][0] == '-'
			   ? -1
			   : strtoll(fields[FIELD_UID], NULL, 10);
	out->type = fields[FIELD_TYPE][0];
	out->first = strtoull(fields[FIELD_FIRST], NULL, 10);
	out->last = strtoull(fields[FIELD_LAST], NULL, 10);
	return 1;
}
