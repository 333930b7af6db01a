# shellcheck shell=sh
# A program that keeps a file mapped and locked through an upgrade; source after
# keeper_lib.sh.

# start_mapper I: on node I, stores "before" and leaves the page dirty.
start_mapper() {
	rm -f "$WORK/upgraded"
	CALL_LIMIT=$TEST_TIMEOUT in_background mapper 'exec python3 -u -c "$@"' 'import fcntl, mmap, os, sys, time
fd = os.open(sys.argv[1], os.O_RDWR | os.O_CREAT)
os.write(fd, b"...... .....")
fcntl.flock(fd, fcntl.LOCK_EX)
pages = mmap.mmap(fd, 0)
pages[:6] = b"before"
print("stored")
while not os.path.exists(sys.argv[2]):
    time.sleep(0.05)
pages[7:] = b"after"
pages.flush()' "$WORK/m$1/mapped" "$WORK/upgraded"
	job_says mapper stored
}

# mapper_finishes I: lets the program store again and exit. Node I must have both stores.
mapper_finishes() {
	: >"$WORK/upgraded" && job_ends mapper 0 && holds "$WORK/m$1/mapped" "before after"
}
