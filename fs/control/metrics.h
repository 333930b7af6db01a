/*
 * Produces .metrics and /metrics in the text format of Prometheus.
 * huffleraft-metrics(7) lists the metrics.
 *
 * Thread: any.
 */
#pragma once

#include "cluster/node/node.h"
#include "fs/control/health.h"
#include "fs/control/op_stats.h"

/*
 * Returns the text (caller frees), or NULL without memory. Waits neither for
 * the cluster nor for the event loop, and reads no record of the store.
 */
char *metrics_text(struct node *node, const struct op_stats *ops,
		   const struct health_mount *mount);
