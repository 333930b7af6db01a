/*
 * A program sends this on a file before it locks it. It promises to notice the
 * loss of those locks by itself, as huffctl lock does. They then do not keep
 * the mount from surviving a crash (fs/daemon/keeper.c).
 */
#pragma once

#include <sys/ioctl.h>

#define LOCK_SUPERVISED_IOCTL _IO('H', 0xf2)
