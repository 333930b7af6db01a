/*
 * The interface between the two parts of the fake libuv: sim_uv.c, sim_net.c.
 */
#pragma once

#include <uv.h>

#include "tests/sim/sim.h"

struct sim_host *sim_uv_host(const uv_loop_t *loop);

bool sim_net_is_closing(const uv_handle_t *handle);
void sim_net_close(uv_handle_t *handle);
