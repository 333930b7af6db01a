/*
 * Loads the shared library, opens a node, and calls dlclose(). The node must
 * keep working, and the program must exit normally.
 *
 * Usage: library_unload LIBRARY DATA_DIR HOST:PORT
 */
#include <dlfcn.h>
#include <stdio.h>

#include "cluster/huffleraft.h"

int main(int argc, char **argv)
{
	struct huffle_config config = {.bootstrap = 1,
				       .request_timeout_ms = 60000};
	char error[HUFFLE_ERROR_MAX];
	typeof(huffle_open) *open_node;
	typeof(huffle_set) *set;
	struct huffle_node *node;
	void *library;

	if (argc != 4) {
		return 2;
	}
	config.data_dir = argv[2];
	config.listen = argv[3];
	library = dlopen(argv[1], RTLD_NOW);
	if (library == NULL) {
		printf("%s\n", dlerror());
		return 1;
	}
	*(void **)&open_node = dlsym(library, "huffle_open");
	*(void **)&set = dlsym(library, "huffle_set");
	if (open_node(&node, &config, error) != 0) {
		printf("%s\n", error);
		return 1;
	}
	return dlclose(library) != 0 || set(node, "k", "v", 1) != 0;
}
