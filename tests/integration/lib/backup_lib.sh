# shellcheck shell=sh
# Helpers for the tests of backups, recovery and export; source after lib.sh.

[ "$(id -u)" = 0 ] || skip_all "only root can give files other owners"
COMPAT=$(cd "$(dirname "$0")/../../compat" && pwd)

# tree_of DIR: lists all that is stored about each file.
tree_of() {
	limit "$COMPAT/tree.py" list "$1"
}

# has_tree DIR LISTING
has_tree() {
	tree_of "$1" >"$WORK/found" && diff "$2" "$WORK/found"
}

# save_output FILE COMMAND...
save_output() {
	saved=$1
	shift
	"$@" >"$saved"
}

# fingerprint DIR: prints the name, owner, mode and checksum of each file.
fingerprint() {
	(cd "$1" && find . ! -name LOCK -printf '%p %u %m\n' | sort &&
		find . -type f ! -name LOCK ! -name ballast -exec cksum {} + | sort)
}

# is_unchanged DIR FINGERPRINT
is_unchanged() {
	[ -s "$2" ] && fingerprint "$1" | diff "$2" -
}

# identity_of DIR FIELD
identity_of() {
	sed -n "s/^$2 = //p" "$1/identity"
}

# flip FILE LOW HIGH: flips a bit between LOW and HIGH per cent of the file.
flip() {
	python3 "$(dirname "$0")/../lib/corrupt_file.py" 1 flip "$@"
}

# alter_backup FROM TO STATEMENT: copies a backup, with a Python statement that
# changes its `data`, and with valid checksums again.
alter_backup() {
	python3 -c 'import ctypes, struct, sys
lib = ctypes.CDLL("libxxhash.so.0")
xxh3 = lib.XXH3_64bits_withSeed
xxh3.argtypes = [ctypes.c_char_p, ctypes.c_size_t, ctypes.c_uint64]
xxh3.restype = ctypes.c_uint64
data = bytearray(open(sys.argv[1], "rb").read())
exec(sys.argv[3])
struct.pack_into("<Q", data, 72, xxh3(bytes(data[:72]), 72, 0))
at = 80
while at < len(data):
    seed, length = struct.unpack_from("<QI", data, at - 8)
    end = at + 4 + length
    struct.pack_into("<Q", data, end, xxh3(bytes(data[at:end]), end - at, seed))
    at = end + 8
open(sys.argv[2], "wb").write(data)' "$@"
}

# on_terminal INPUT ARGUMENT...: runs huffctl on a terminal and types a line.
on_terminal() {
	typed=$1
	shift
	echo "$typed" | limit script -qec "$HUFFCTL $*" /dev/null
}
