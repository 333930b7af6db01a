# shellcheck shell=sh
# Benchmarks extracting 5000 files with tar(1). Source it after lib.sh.

# make_tar FILE: archives 5000 files of 100 to 8000 bytes in 100 directories.
make_tar() {
	python3 - "$1" <<'END'
import io, random, sys, tarfile
random.seed(1)
with tarfile.open(sys.argv[1], "w") as tar:
    for i in range(5000):
        info = tarfile.TarInfo(f"d{i // 50}/f{i}")
        info.size = random.randrange(100, 8000)
        tar.addfile(info, io.BytesIO(random.randbytes(info.size)))
END
}

# extract DIR: extracts the archive and prints the milliseconds taken. The time
# includes a sync, because writes to the mount are always durable.
extract() {
	mkdir "$1/tar" || return 1
	begin=$(now_ms)
	tar xf "$WORK/5000.tar" -C "$1/tar" && sync -f "$1/tar" || return 1
	echo $(($(now_ms) - begin))
	rm -r "$1/tar"
}

# median COLUMN: prints the median of the three runs.
median() {
	cut -d ' ' -f "$1" "$WORK/times" | sort -n | sed -n 2p
}

# bench_tar MOUNT: prints the times for MOUNT and for a local directory.
bench_tar() {
	make_tar "$WORK/5000.tar" || return 1
	mkdir -p "$WORK/baseline"
	for _ in 1 2 3; do
		mounted=$(extract "$1") || return 1
		baseline=$(extract "$WORK/baseline") || return 1
		echo "$mounted $baseline"
	done >"$WORK/times"
	echo
	echo "5000 files by tar: $(median 1) ms, local directory $(median 2) ms"
}
