/*
 * Implements mappings.h. A request that must wait becomes a job, and the thread
 * serves the jobs in order, before any refresh that nobody waits for.
 */
#include "fs/cache/mappings.h"

#include <errno.h>
#include <stdlib.h>

#include "fs/cache/revalidate.h"
#include "fs/file/lock_owner.h"
#include "store/base/check.h"

struct mapping {
	uint64_t ino;
	uint64_t store_ino; /* Differs from `ino` for an alias. */
	UT_hash_handle hh;
	struct mapping *prev; /* In mappings.due, if `due_ms` is not 0. */
	struct mapping *next;
	uint64_t due_ms;
	unsigned users;    /* Jobs, and the running pass. */
	unsigned releases; /* Jobs with MAPPINGS_RELEASE. */
	bool is_stale;
	bool is_refreshing;
	bool is_guessed; /* See mappings_restore(). */
	bool is_gone;    /* No longer mapped, but it still has users. */
};

struct mappings_job {
	struct mappings_job *prev;
	struct mappings_job *next;
	struct mapping *file;
	struct request *request;
	request_step step;
	enum mappings_need need;
	int error;
};

void mappings_init(struct mappings *m, struct page_cache *page_cache)
{
	m->page_cache = page_cache;
	mutex_init(&m->lock);
	cond_init(&m->cond);
}

/* ---- Records -------------------------------------------------------- */

static struct mapping *find(struct mappings *m, uint64_t ino) REQUIRES(m->lock)
{
	struct mapping *file;

	HASH_FIND(hh, m->by_ino, &ino, sizeof(ino), file);
	return file;
}

/* Like find(), but also accepts another inode of the kernel for that file. */
static struct mapping *find_any(struct mappings *m, uint64_t ino)
	REQUIRES(m->lock)
{
	struct mapping *file = find(m, ino);

	if (file != NULL || m->by_ino == NULL) {
		return file;
	}
	ino = files_real_ino(m->page_cache->files, ino);
	if (m->aliases == 0) {
		return find(m, ino);
	}
	for (file = m->by_ino; file != NULL && file->store_ino != ino;) {
		file = file->hh.next;
	}
	return file;
}

/* Returns the file's record, or NULL if it has no writable handle. */
static struct mapping *add(struct mappings *m, uint64_t ino) REQUIRES(m->lock)
{
	struct mapping *file = find(m, ino);

	if (!page_cache_has_writer(m->page_cache, ino)) {
		return NULL;
	}
	if (file == NULL) {
		file = check_calloc(1, sizeof(*file));
		file->ino = ino;
		file->store_ino = files_real_ino(m->page_cache->files, ino);
		m->aliases += file->store_ino != ino;
		HASH_ADD(hh, m->by_ino, ino, sizeof(ino), file);
	}
	file->is_gone = false;
	return file;
}

static void unschedule(struct mappings *m, struct mapping *file)
	REQUIRES(m->lock)
{
	if (file->due_ms != 0) {
		file->due_ms = 0;
		DL_DELETE(m->due, file);
	}
}

/* The analyser misreads uthash's links. NOLINTBEGIN(*-analyzer-*) */
static void free_if_unused(struct mappings *m, struct mapping *file)
	REQUIRES(m->lock)
{
	if (file->is_gone && file->users == 0) {
		unschedule(m, file);
		m->aliases -= file->store_ino != file->ino;
		HASH_DEL(m->by_ino, file);
		free(file);
	}
}

void mappings_fini(struct mappings *m)
{
	mutex_lock(&m->lock);
	while (m->by_ino != NULL) {
		m->by_ino->is_gone = true;
		free_if_unused(m, m->by_ino);
	}
	mutex_unlock(&m->lock);
	cond_fini(&m->cond);
	mutex_fini(&m->lock);
}
/* NOLINTEND(*-analyzer-*) */

static void mark_stale(struct mappings *m, struct mapping *file)
	REQUIRES(m->lock)
{
	file->is_stale = true;
	if (file->due_ms == 0) {
		file->due_ms = clock_ms() + MAPPINGS_DELAY_MS;
		DL_APPEND(m->due, file);
		cond_signal(&m->cond);
	}
}

/* ---- Events --------------------------------------------------------- */

void mappings_restore(struct mappings *m, uint64_t ino)
{
	struct mapping *file;

	mutex_lock(&m->lock);
	file = add(m, ino);
	if (file != NULL) {
		file->is_guessed = true;
		mark_stale(m, file);
	}
	mutex_unlock(&m->lock);
}

void mappings_note_read(struct mappings *m, uint64_t ino)
{
	struct mapping *file;

	mutex_lock(&m->lock);
	file = add(m, ino);
	if (file != NULL) {
		file->is_guessed = false;
	}
	mutex_unlock(&m->lock);
}

void mappings_note_release(struct mappings *m, uint64_t ino)
{
	struct mapping *file;

	mutex_lock(&m->lock);
	file = find(m, ino);
	if (file != NULL && !page_cache_has_writer(m->page_cache, ino)) {
		file->is_gone = true;
		free_if_unused(m, file);
	}
	mutex_unlock(&m->lock);
}

static bool is_own_write(struct mappings *m, const struct store_change *change)
{
	return change->writer != 0 &&
	       node_is_own_session(m->page_cache->files->requests->node,
				   change->writer);
}

void mappings_set_writable(struct mappings *m, bool is_writable)
{
	mutex_lock(&m->lock);
	if (is_writable && !m->is_writable) {
		cond_signal(&m->cond);
	}
	m->is_writable = is_writable;
	mutex_unlock(&m->lock);
}

void mappings_changed(struct mappings *m, const struct store_change *change)
{
	struct mapping *file;
	bool has_alias = false;

	if (change != NULL && change->name != NULL) {
		return;
	}
	mutex_lock(&m->lock);
	/* An alias has its own pages, so it misses even this node's writes. */
	if (change == NULL || m->aliases > 0) {
		for (file = m->by_ino; file != NULL; file = file->hh.next) {
			if (change == NULL || (file->store_ino == change->ino &&
					       file->ino != change->ino)) {
				has_alias = true;
				mark_stale(m, file);
			}
		}
	}
	file = change != NULL ? find(m, change->ino) : NULL;
	if (file != NULL && (has_alias || !is_own_write(m, change))) {
		mark_stale(m, file);
	}
	mutex_unlock(&m->lock);
}

/* ---- Requests ------------------------------------------------------- */

bool mappings_contains(struct mappings *m, uint64_t ino)
{
	bool found;

	mutex_lock(&m->lock);
	found = find_any(m, ino) != NULL;
	mutex_unlock(&m->lock);
	return found;
}

static bool must_wait(const struct mapping *file, enum mappings_need need)
{
	switch (need) {
	case MAPPINGS_TURN:
		return file->releases > 0;
	case MAPPINGS_REFRESH:
		return file->is_stale || file->is_refreshing;
	default:
		return true;
	}
}

static const char *reason_of(int error)
{
	switch (error) {
	case -ECANCELED:
		return "the file is mapped, and the node is stopping";
	case -ENODATA:
		return "the lock is changed, but stores to the file's mapping "
		       "could not be written, and are lost";
	case -EACCES:
		return "the file is mapped, and the daemon may not open it to "
		       "update the mapping; let the daemon's user read it";
	case -ENOENT:
	case -EXDEV:
		return "the file is mapped, and the daemon cannot reach its "
		       "mount point to update the mapping; uncover the mount "
		       "point, or restart the node";
	default:
		return "the file is mapped, and updating the mapping failed or "
		       "took too long; see helper-failed in the log, and try "
		       "again";
	}
}

static void run_step(struct request *r, request_step step, int error)
{
	if (error != 0) {
		r->reason = reason_of(error);
		error = error == -ENODATA ? -EIO : -ENOLCK;
	}
	step(r, error);
}

void mappings_sync(struct mappings *m, struct request *r,
		   enum mappings_need need, request_step step)
{
	struct mappings_job *job;
	struct mapping *file;
	bool waits;

	mutex_lock(&m->lock);
	file = find_any(m, r->ino);
	waits = file != NULL && must_wait(file, need);
	if (!waits || !m->running) {
		mutex_unlock(&m->lock);
		run_step(r, step, waits ? -ECANCELED : 0);
		return;
	}
	job = check_malloc(sizeof(*job));
	*job = (struct mappings_job){
		.file = file, .request = r, .step = step, .need = need};
	file->users++;
	file->releases += need == MAPPINGS_RELEASE;
	DL_APPEND(m->jobs, job);
	cond_signal(&m->cond);
	mutex_unlock(&m->lock);
}

uint64_t mappings_helper_target(const struct mappings *m, pid_t tid)
{
	const uint64_t ino = atomic_load(&m->target);

	return ino != 0 && helper_is_caller(&m->helper, tid) ? ino : 0;
}

bool mappings_keeps_pages(const struct mappings *m, pid_t tid)
{
	return mappings_helper_target(m, tid) != 0 &&
	       atomic_load(&m->keeps_pages);
}

/* ---- The thread ----------------------------------------------------- */

/* Runs one pass of the helper. Releases m->lock meanwhile. */
static int run_pass(struct mappings *m, uint64_t ino, bool keeps_pages)
	REQUIRES(m->lock)
{
	int rv = 0;

	if (m->running && !m->has_helper) {
		mutex_unlock(&m->lock);
		rv = helper_open(&m->helper, REVALIDATE_HELPER_NAME, m->logger);
		mutex_lock(&m->lock);
		m->has_helper = rv == 0;
	}
	if (rv != 0 || !m->running) {
		return rv != 0 ? rv : -ECANCELED;
	}
	mutex_unlock(&m->lock);
	atomic_store(&m->keeps_pages, keeps_pages);
	atomic_store(&m->target, ino);
	rv = revalidate_pages(&m->helper, m->device, m->mountpoint);
	if (rv == -EPIPE) { /* It was killed, and this call replaces it. */
		rv = revalidate_pages(&m->helper, m->device, m->mountpoint);
	}
	atomic_store(&m->target, 0);
	mutex_lock(&m->lock);
	return rv;
}

static int refresh(struct mappings *m, struct mapping *file) REQUIRES(m->lock)
{
	int rv;

	file->is_refreshing = true;
	rv = run_pass(m, file->ino, true);
	/* The second pass covers the changes so far. */
	unschedule(m, file);
	file->is_stale = false;
	if (rv == 0 || rv == -ENODATA) {
		rv = run_pass(m, file->ino, false);
	}
	rv = rv == -ENODATA ? 0 : rv; /* The pages are current all the same. */
	file->is_stale |= rv != 0;
	file->is_refreshing = false;
	file->is_gone |= file->is_guessed;
	return rv;
}

static int update(struct mappings *m, struct mapping *file,
		  enum mappings_need need) REQUIRES(m->lock)
{
	if (file->is_gone || need == MAPPINGS_TURN) {
		return 0;
	}
	if (need == MAPPINGS_REFRESH) {
		return file->is_stale ? refresh(m, file) : 0;
	}
	return run_pass(m, file->ino, true);
}

static void end_first_job(struct mappings *m, int error) REQUIRES(m->lock)
{
	struct mappings_job *job = m->jobs;

	if (job->need != MAPPINGS_TURN && !job->file->is_guessed &&
	    !job->file->is_gone) {
		job->error = error;
	}
	DL_DELETE(m->jobs, job);
	DL_APPEND(m->done, job);
}

/* Returns true if rule 3 must wait. A guess must not last as long as a lock. */
static bool is_kept_by_lock(struct mappings *m, const struct mapping *file)
	REQUIRES(m->lock)
{
	return file->is_stale && !file->is_guessed &&
	       lock_owner_any_told(m->page_cache->files, file->ino);
}

/* Serves the first job, or else the first file that is due. */
static void serve(struct mappings *m) REQUIRES(m->lock)
{
	const struct mappings_job *job = m->jobs;
	struct mapping *file = job != NULL ? job->file : m->due;
	int rv;

	if (job == NULL) {
		unschedule(m, file);
		if (is_kept_by_lock(m, file)) {
			mark_stale(m, file); /* Look again later. */
			return;
		}
	}
	file->users++;
	m->is_working = true;
	rv = update(m, file, job != NULL ? job->need : MAPPINGS_REFRESH);
	m->is_working = false;
	if (job != NULL) {
		end_first_job(m, rv);
	}
	/* The waits for a helper that hangs must not add up. */
	while ((rv == -ETIMEDOUT || rv == -EBUSY) && m->jobs != NULL) {
		end_first_job(m, rv);
	}
	file->users--;
	free_if_unused(m, file);
}

/* Runs the step of the first job that is done. Releases m->lock meanwhile. */
static void finish(struct mappings *m) REQUIRES(m->lock)
{
	struct mappings_job *job = m->done;

	DL_DELETE(m->done, job);
	mutex_unlock(&m->lock);
	run_step(job->request, job->step, job->error);
	mutex_lock(&m->lock);
	job->file->releases -= job->need == MAPPINGS_RELEASE;
	job->file->users--;
	free_if_unused(m, job->file);
	free(job);
}

/* Returns the time of the next refresh by rule 3, or UINT64_MAX. */
static uint64_t next_due_ms(const struct mappings *m) REQUIRES(m->lock)
{
	if (m->due == NULL || m->is_reloading || !m->is_writable) {
		return UINT64_MAX;
	}
	/* A freed record has left the list. NOLINTNEXTLINE(*-analyzer-*) */
	return m->due->due_ms;
}

static void *mappings_main(void *arg)
{
	struct mappings *m = arg;
	bool had_helper;

	mutex_lock(&m->lock);
	while (m->running || m->jobs != NULL || m->done != NULL) {
		const uint64_t due_ms = next_due_ms(m);

		if (m->done != NULL && !m->is_holding) {
			finish(m);
		} else if (m->jobs != NULL || due_ms <= clock_ms()) {
			serve(m);
		} else if (due_ms != UINT64_MAX) {
			(void)cond_wait_until(&m->cond, &m->lock, due_ms);
		} else {
			cond_wait(&m->cond, &m->lock);
		}
	}
	had_helper = m->has_helper;
	m->has_helper = false;
	mutex_unlock(&m->lock);
	if (had_helper) {
		helper_close(&m->helper);
	}
	return NULL;
}

int mappings_start(struct mappings *m, const char *mountpoint, dev_t device,
		   const struct logger *logger)
{
	int rv;

	m->mountpoint = mountpoint;
	m->device = device;
	m->logger = logger;
	mutex_lock(&m->lock);
	rv = thread_start(&m->thread, "fs-mappings", mappings_main, m);
	m->running = rv == 0;
	mutex_unlock(&m->lock);
	return rv;
}

void mappings_stop(struct mappings *m)
{
	bool ran;

	mutex_lock(&m->lock);
	ran = m->running;
	m->running = false;
	m->is_holding = false;
	if (m->has_helper) {
		helper_cancel(&m->helper);
	}
	cond_signal(&m->cond);
	mutex_unlock(&m->lock);
	if (ran) {
		(void)pthread_join(m->thread, NULL);
	}
}

void mappings_hold(struct mappings *m, bool holds)
{
	mutex_lock(&m->lock);
	m->is_reloading = true;
	m->is_holding = holds;
	cond_signal(&m->cond);
	mutex_unlock(&m->lock);
}

bool mappings_is_busy(struct mappings *m)
{
	bool is_busy;

	mutex_lock(&m->lock);
	is_busy = m->is_working || m->jobs != NULL;
	mutex_unlock(&m->lock);
	return is_busy;
}
