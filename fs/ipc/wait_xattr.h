/* How huffctl waits for a change of a file; see fs/ops/wait.h. */
#pragma once

/* The name of the attribute that waits, which a revision must follow. */
#define EVENT_WAIT_XATTR "user.huffleraft.wait."
