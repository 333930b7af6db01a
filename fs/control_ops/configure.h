/*
 * The control file .ctl/config. Writing "KEY NUMBER" stores a setting for the
 * whole cluster, and "KEY unset" removes it; see store/format/settings.h.
 *
 * Errors: -EACCES, -EINVAL, and those of a proposal.
 * Thread: FUSE workers and the work queue.
 */
#pragma once

#include "fs/ops/control_file.h"

extern const struct control_ops configure_ops;
