# Benchmark programs. They are not tests: tests/bench/run*.sh run them.
bench_lib = static_library(
  'bench',
  'daemon_use.c',
  'measurement.c',
  'operations.c',
  'samples.c',
  include_directories: root,
  dependencies: threads_dep,
)

executable(
  'bench_mount',
  'bench_mount.c',
  include_directories: root,
  link_with: [bench_lib, tool_lib],
  dependencies: threads_dep,
)

executable(
  'bench_library',
  'bench_library.c',
  include_directories: root,
  link_with: [bench_lib, tool_lib],
  dependencies: [threads_dep, huffleraft_dep],
)

executable(
  'bench_etcd',
  'bench_etcd.c',
  include_directories: root,
  link_with: [bench_lib, tool_lib],
  dependencies: threads_dep,
)
