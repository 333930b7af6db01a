/* The summary of init and join: which failures the new node survives. */
#pragma once

#include "fs/huffctl/setup/arrival.h"
#include "fs/huffctl/setup/service.h"

/* Call it after arrival_await(). It may take the first backup. */
void summary_print(const struct service *service, struct arrival *arrival);
