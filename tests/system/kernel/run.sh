#!/usr/bin/env bash
#
# Runs an integration test on the kernel of a Debian release, in QEMU with
# software emulation. The guest sees this machine's files read-only and has no
# network device. The output and the exit status are those of the test.
#
# Usage: run.sh RELEASE TEST [ARGUMENT...]
#   RELEASE  bullseye, bookworm, trixie, or updated for trixie's newest kernel
#
# KERNELS names the directory for the downloaded kernels. The test gets the
# variables of tests/integration/lib/lib.sh. TEST_TIMEOUT also bounds the
# guest's lifetime. GUEST_CPUS is 1 by default, because several emulated
# processors spin for each other unless each has a real one to itself.
# With idle cores, GUEST_CPUS=2 can show more races.
# ARM64_ROOT names the root directory for an arm64 guest.

set -euo pipefail

here=$(cd "$(dirname "$0")" && pwd)
release=${1:?a Debian release}
script=$(realpath "${2:?a test}")
shift 2
kernel=${KERNELS:?a directory for kernels}/$release
export TEST_TIMEOUT=${TEST_TIMEOUT:-900}
BOOT_LIMIT=120 # Seconds.
# With random addresses, QEMU would translate each program's libraries again.
FASTER="norandmaps mitigations=off init_on_alloc=0 cryptomgr.notests"
machine=(qemu-system-x86_64 -cpu Nehalem) console=ttyS0
if [ -n "${ARM64_ROOT:-}" ]; then
	machine=(qemu-system-aarch64 -machine virt -cpu cortex-a72) console=ttyAMA0
	kernel+=-arm64
fi

mkdir -p "$KERNELS"
flock "$kernel.lock" "$here/fetch.sh" "$release" "$kernel" >&2

exchange=$(mktemp -d)
trap 'rm -rf "$exchange"' EXIT
{
	echo 'export PATH=/usr/sbin:/usr/bin:/sbin:/bin TIME_FACTOR=5 POLL_PERIOD=0.3'
	for name in STRICT_TESTS HUFFCTL HUFFLERAFT TEST_TIMEOUT TOOLS; do
		printf 'export %s=%q\n' "$name" "${!name:-}"
	done
	echo 'hostname localhost'
	echo 'echo "# Linux $(uname -r), $(uname -v)"'
	printf '%q ' exec "$here/../../integration/lib/isolated.sh" "$script" "$@"
} >"$exchange/command"
: >"$exchange/output"

timeout --foreground -s KILL $((TEST_TIMEOUT + BOOT_LIMIT)) setpriv --pdeathsig KILL \
	"${machine[@]}" -nodefaults -display none -no-reboot -nic none \
	-accel tcg -smp "${GUEST_CPUS:-1}" -m 2G \
	-serial "file:$exchange/console" \
	-kernel "$kernel/vmlinuz" -initrd "$kernel/initramfs" \
	-append "console=$console quiet panic=-1 $FASTER" \
	-virtfs "local,path=${ARM64_ROOT:-/},mount_tag=host,security_model=none,readonly=on,multidevs=remap" \
	-virtfs "local,path=$exchange,mount_tag=exchange,security_model=none" ||
	true

cat "$exchange/output"
if [ ! -s "$exchange/status" ]; then
	echo "Bail out! the guest did not finish the test"
	tail -n 40 "$exchange/console" | sed 's/^/# /'
	exit 1
fi
exit "$(cat "$exchange/status")"
