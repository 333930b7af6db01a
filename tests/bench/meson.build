# Benchmark programs, which tests/bench/run*.sh run.
samples_lib = static_library('samples', 'samples.c', include_directories: root)

bench_mount = executable(
  'bench_mount',
  'bench_mount.c',
  'operations.c',
  include_directories: root,
  link_with: [samples_lib, tool_lib],
  dependencies: threads_dep,
)

bench_floor = executable(
  'bench_floor',
  'bench_floor.c',
  include_directories: root,
  link_with: [samples_lib, tool_lib],
)

bench_library = executable(
  'bench_library',
  'bench_library.c',
  include_directories: root,
  link_with: [samples_lib, tool_lib],
  dependencies: [threads_dep, huffleraft_dep],
)
