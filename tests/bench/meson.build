# Benchmark programs, which tests/bench/run*.sh run.
bench_lib = static_library(
  'bench',
  'operations.c',
  'repeat.c',
  'samples.c',
  include_directories: root,
)

bench_mount = executable(
  'bench_mount',
  'bench_mount.c',
  include_directories: root,
  link_with: [bench_lib, tool_lib],
  dependencies: threads_dep,
)

bench_floor = executable(
  'bench_floor',
  'bench_floor.c',
  include_directories: root,
  link_with: [bench_lib, tool_lib],
)

bench_library = executable(
  'bench_library',
  'bench_library.c',
  include_directories: root,
  link_with: [bench_lib, tool_lib],
  dependencies: [threads_dep, huffleraft_dep],
)

bench_scale = executable(
  'bench_scale',
  'bench_scale.c',
  include_directories: root,
  link_with: [bench_lib, tool_lib],
  dependencies: [threads_dep, huffleraft_dep],
)

slow_disk = executable(
  'slow_disk',
  'slow_disk.c',
  include_directories: root,
  link_with: tool_lib,
  dependencies: threads_dep,
)

test(
  'bench_smoke',
  isolated,
  args: files('smoke.sh'),
  suite: 'bench',
  protocol: 'tap',
  is_parallel: false,
  depends: [
    bench_floor,
    bench_library,
    bench_mount,
    bench_scale,
    huffctl,
    huffleraft,
    slow_disk,
  ],
  env: integration_env + {'REAL_DISK': 'true', 'TEST_TIMEOUT': '1490'},
  timeout: 1500,
)
