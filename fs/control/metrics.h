/*
 * Produces .metrics and /metrics in the text format of Prometheus.
 * huffleraft-metrics(7) lists the metrics.
 *
 * Thread: any.
 */
#pragma once

#include "fs/control/control.h"

/*
 * Returns the text (caller frees), or NULL without memory. Waits neither for
 * the cluster nor for the event loop, and reads no record of the store.
 */
char *metrics_text(struct node *node, const struct control *control);
