/* Reads the links of timers and the files of jobs; see jobs.h. */
#include "fs/huffctl/backup/jobs.h"

#include <fnmatch.h>
#include <glob.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "store/base/file.h"
#include "store/base/text.h"
#include "store/format/value.h"

static void read_job(struct backup_job *job, const char *name, bool is_timer)
{
	char path[PATH_MAX];
	char text[64];
	struct stat st;
	uint64_t ms;

	*job = (struct backup_job){.max_age_s = -1, .is_timer = is_timer};
	(void)text_escape(job->name, sizeof(job->name), name, strlen(name),
			  TEXT_MESSAGE);
	(void)snprintf(path, sizeof(path), BACKUP_JOBS_DIR "/%s", name);
	if (stat(path, &st) != 0 || st.st_size == 0) {
		return;
	}
	job->success_s = st.st_mtime;
	if (file_read_text(path, text, sizeof(text)) == 0) {
		text[strcspn(text, "\r\n")] = '\0';
		if (parse_ttl(parse_trim(text), &ms) == 0) {
			job->max_age_s = (int64_t)(ms / 1000);
		}
	}
}

unsigned backup_jobs_find(struct backup_job out[BACKUP_JOBS_MAX])
{
	glob_t found = {0};
	size_t timers;
	unsigned n = 0;

	(void)glob("/{etc,run}/systemd/system/timers.target.wants/"
		   "huffleraft-backup{,@*}.timer",
		   GLOB_BRACE, NULL, &found);
	timers = found.gl_pathc;
	(void)glob(BACKUP_JOBS_DIR "/*", GLOB_APPEND, NULL, &found);
	for (size_t i = 0; i < found.gl_pathc && n < BACKUP_JOBS_MAX; i++) {
		const char *name = strrchr(found.gl_pathv[i], '/') + 1;

		/* Skip the file of a disabled timer, which systemctl leaves. */
		if (i < timers || fnmatch("*.timer", name, 0) != 0) {
			read_job(&out[n++], name, i < timers);
		}
	}
	globfree(&found);
	return n;
}
