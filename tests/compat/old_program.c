/*
 * A program that is compiled against the header of a release and linked with
 * the current library. Its structs end at an inaccessible page, so the
 * program crashes if the library reads or writes beyond them.
 * With UNSIZED, it calls the functions instead of the macros of their names,
 * and its structs have only the fields that those functions know.
 *
 * Usage: old_program DATA_DIR HOST:PORT
 */
#include <stddef.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <unistd.h>

#include RELEASE_HEADER

#ifdef UNSIZED
#undef huffle_open
#undef huffle_status
#define CONFIG_SIZE offsetof(struct huffle_config, token_file)
#define STATUS_SIZE offsetof(struct huffle_status, cluster_version)
#else
#define CONFIG_SIZE sizeof(struct huffle_config)
#define STATUS_SIZE sizeof(struct huffle_status)
#endif

enum { READY_MS = 60000 };

/* Returns a zeroed, padded struct in front of an inaccessible page, or NULL. */
static void *allocate_guarded(size_t size)
{
	size_t page = (size_t)sysconf(_SC_PAGESIZE);
	char *start = mmap(NULL, 2 * page, PROT_READ | PROT_WRITE,
			   MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);

	if (start == MAP_FAILED ||
	    mprotect(start + page, page, PROT_NONE) != 0) {
		return NULL;
	}
	return start + page - roundup(size, sizeof(uint64_t));
}

int main(int argc, char **argv)
{
	struct huffle_config *config = allocate_guarded(CONFIG_SIZE);
	struct huffle_status *status = allocate_guarded(STATUS_SIZE);
	char error[HUFFLE_ERROR_MAX];
	struct huffle_node *node;
	int rv;

	if (argc != 3 || config == NULL || status == NULL) {
		return 2;
	}
	config->data_dir = argv[1];
	config->listen = argv[2];
	config->bootstrap = 1;
	config->max_inodes = 1; /* The last unsized field. */
	if (huffle_open(&node, config, error) != 0) {
		printf("%s\n", error);
		return 1;
	}
	rv = huffle_wait(node, READY_MS);
	huffle_status(node, status);
#ifdef UNSIZED
	if (status->cluster_version != 0) {
		printf("padding changed, ");
	}
#else
	if (status->newest_version == 0 || status->is_learner != 0) {
		printf("wrong status, ");
	}
#endif
	printf("%s, quorum %d, ", status->state, status->has_quorum);
	(void)huffle_set(node, "a", "", 0); /* May already exceed the limit. */
	printf("set %d\n", huffle_set(node, "b", "", 0));
	huffle_close(node);
	return rv != 0;
}
