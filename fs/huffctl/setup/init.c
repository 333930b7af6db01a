/* The command init: sets up the first node of a new cluster. */
#include <errno.h>
#include <string.h>

#include <openssl/evp.h>

#include "fs/huffctl/output.h"
#include "fs/huffctl/progress.h"
#include "fs/huffctl/setup/arrival.h"
#include "fs/huffctl/setup/listen.h"
#include "fs/huffctl/setup/service.h"
#include "store/base/random.h"

static void generate_token(struct token *out)
{
	uint8_t bytes[32];

	random_bytes(bytes, sizeof(bytes));
	out->len = (size_t)EVP_EncodeBlock(out->bytes, bytes, sizeof(bytes));
}

/* The node's own address in `join` keeps it from ever looking new again. */
static int create_files(struct layout *layout, const struct arguments *args,
			struct invitation *out, struct err *err)
{
	int rv;

	if (layout_exists(layout)) {
		err_set(err, ERR_EXIT_USAGE,
			"%s exists; nothing was changed. huffctl invite prints "
			"the invitation of a running cluster",
			layout->config);
		return -EEXIST;
	}
	rv = listen_choose(args->listen, NULL, layout->listen, err);
	if (rv != 0) {
		return rv;
	}
	memcpy(out->addresses[0], layout->listen, ADDRESS_MAX);
	out->addresses_n = 1;
	generate_token(&out->token);
	return layout_create(layout, out, err);
}

int init_run(const struct arguments *args)
{
	static struct layout layout;
	struct invitation invitation;
	struct service service;
	struct arrival arrival = {.layout = &layout};
	struct err err;

	progress_begin();
	if (layout_init(&layout, args, &err) != 0 ||
	    create_files(&layout, args, &invitation, &err) != 0) {
		return output_error(&err);
	}
	output_note("This node's address is %s.", layout.listen);
	service_init(&service, &layout, args);
	if (service_bootstrap(&service, &err) != 0 ||
	    service_start(&service, &err) != 0) {
		service_stop(&service);
		(void)layout_remove(&layout, false); /* It has never served. */
		return output_error(&err);
	}
	if (arrival_await(&arrival, &err) != 0) {
		(void)output_error(&err);
		output_note("The cluster was created, with its settings in %s. "
			    "Once its daemon runs, huffctl invite prints the "
			    "invitation.",
			    layout.config);
		return (int)err.exit_status;
	}
	output_note("The new cluster is mounted on %s.", layout.mount);
	service_explain(&service);
	invitation_print(&invitation);
	return 0;
}
