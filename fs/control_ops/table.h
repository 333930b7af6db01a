/* The table of control files. Its last row has no name. */
#pragma once

#include "fs/control/control.h"

extern const struct control_file control_files[];
