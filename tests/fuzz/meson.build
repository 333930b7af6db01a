# For targets that use the store fixture. A failed cmocka assertion aborts.
fuzz_store_dep = declare_dependency(
  link_with: test_support_lib,
  dependencies: cmocka_dep,
)

# Each target fuzzes one decoder. tests/fuzz/run.sh builds them with libFuzzer;
# every build also has a test for each that replays its inputs in corpus/.
fuzz_targets = {
  'snapshot_receive': [cluster_dep],
  'applied': [cluster_dep],
  'backup': [store_dep],
  'command': [store_dep],
  'configuration': [cluster_dep],
  'control': [fs_dep, cluster_dep],
  'database': [store_dep, fuzz_store_dep],
  'datadir': [cluster_dep],
  'event_line': [store_dep],
  'frame': [cluster_dep],
  'connection': [cluster_dep],
  'manifest': [store_dep],
  'mount_options': [daemon_dep],
  'options': [daemon_dep],
  'record': [store_dep],
  'recover': [cluster_dep],
  'report': [report_dep, fs_dep, cluster_dep],
  'saved': [fs_dep],
  'segment': [cluster_dep],
  'token': [cluster_dep],
  'transaction': [store_dep],
  'txn_document': [fs_dep, cluster_dep],
  'value': [daemon_dep],
  'vote': [cluster_dep],
}

# The functions that a target replaces with fakes (--wrap).
fuzz_wrapped = {
  'snapshot_receive': [
    'fsync',
    'peers_find',
    'peers_send',
    'store_verify_close',
    'store_verify_open',
    'store_verify_step',
    'uv_queue_work',
  ],
  'applied': ['log_entry_info'],
  'control': [
    'locks_json',
    'node_check_index',
    'node_members',
    'node_metrics',
    'node_status',
  ],
  'connection': [
    'handshake_check_auth',
    'random_bytes',
    'tcp_accept',
    'tcp_close',
    'tcp_close_linger',
    'tcp_connect',
    'tcp_queued_bytes',
    'tcp_remote_host',
    'tcp_write',
  ],
  'manifest': ['fsync'],
  # Recovery needs no writer thread.
  'recover': ['log_writer_start', 'log_writer_stop'],
}

fuzz_lib = static_library(
  'fuzz_target',
  'fuzz.c',
  'repair.c',
  include_directories: root,
  dependencies: [cluster_dep],
)

foreach name, deps : fuzz_targets
  wrap_args = []
  foreach call : fuzz_wrapped.get(name, [])
    wrap_args += '-Wl,--wrap=' + call
  endforeach
  if get_option('c_args').contains('-fsanitize=fuzzer-no-link')
    executable(
      'fuzz_' + name,
      'fuzz_' + name + '.c',
      include_directories: root,
      link_whole: fuzz_lib,
      link_args: wrap_args + '-fsanitize=fuzzer',
      dependencies: [deps, xxhash_dep],
    )
  endif
  replay = executable(
    'replay_' + name,
    'fuzz_' + name + '.c',
    'replay.c',
    include_directories: root,
    link_with: fuzz_lib,
    link_args: wrap_args,
    dependencies: [deps, xxhash_dep],
  )
  unit_executables += replay
  test(
    'fuzz_' + name,
    replay,
    args: meson.current_source_dir() / 'corpus' / name,
    suite: ['unit', 'fuzz', 'core'],
    protocol: 'tap',
    env: sanitizer_env,
    timeout: 900,
  )
endforeach
