/*
 * Loads the shared library, opens a node, and unloads the library while the
 * node is open. It does so twice with the same data, which needs the first node
 * to have stopped.
 *
 * Usage: library_unload LIBRARY DATA_DIR HOST:PORT
 */
#include <dlfcn.h>
#include <stdio.h>

#include "cluster/huffleraft.h"

int main(int argc, char **argv)
{
	struct huffle_config config = {.bootstrap = 1};
	char error[HUFFLE_ERROR_MAX];
	__typeof__(huffle_open) *open_node;
	struct huffle_node *node;

	if (argc != 4) {
		return 2;
	}
	config.data_dir = argv[2];
	config.listen = argv[3];
	for (int i = 0; i < 2; i++) {
		void *library = dlopen(argv[1], RTLD_NOW);

		if (library == NULL) {
			printf("%s\n", dlerror());
			return 1;
		}
		*(void **)&open_node = dlsym(library, "huffle_open");
		if (open_node(&node, &config, error) != 0) {
			printf("%s\n", error);
			return 1;
		}
		(void)dlclose(library);
	}
	return 0;
}
