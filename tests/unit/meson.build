# Consensus cores without disk, network and clock.
harness_lib = static_library(
  'harness',
  '../lib/cluster_harness.c',
  include_directories: root,
  dependencies: [cmocka_dep, cluster_dep, raft_dep],
)
harness_dep = declare_dependency(link_with: harness_lib, dependencies: raft_dep)

# Parts of a node, without what is around them.
fixture_deps = {}
foreach name : ['member', 'node', 'peer', 'propose', 'traffic', 'transfer']
  fixture_deps += {
    name: declare_dependency(
      link_with: static_library(
        name + '_fixture',
        '../lib/' + name + '_fixture.c',
        include_directories: root,
        dependencies: [cmocka_dep, cluster_dep],
      ),
      dependencies: cluster_dep,
    ),
  }
endforeach

# Requests of the kernel, without one and without a node.
requests_lib = static_library(
  'requests',
  '../lib/request_fixture.c',
  include_directories: root,
  dependencies: [cmocka_dep, fs_dep],
)
requests_dep = declare_dependency(link_with: requests_lib)
requests_wrapped = [
  'clock_ms',
  'node_change',
  'node_damaged',
  'node_gate',
  'node_ticket',
  'node_withdraw',
  'process_is_dying',
  'process_wants_change',
  'store_installs',
  'store_lock_waits',
  'store_session',
  'sweep_post',
]

# What is around cluster/traffic.c and cluster/joining.c.
traffic_wrapped = [
  'applier_queued_bytes',
  'consensus_connected',
  'consensus_fetched',
  'consensus_has_diverged',
  'consensus_has_room',
  'consensus_receive',
  'consensus_term',
  'consensus_view',
  'datadir_set_cluster',
  'driver_publish',
  'link_is_full',
  'log_queued_bytes',
  'log_read',
  'member_ask',
  'peers_adopted',
  'peers_answer_client',
  'peers_ask',
  'peers_find',
  'peers_probe',
  'peers_refuse',
  'peers_send',
  'peers_start',
  'peers_stop',
  'propose_forwarded',
  'propose_refused',
  'readindex_answered',
  'readindex_ping_of',
  'rollback_on_append',
  'rollback_update',
  'transfer_message',
]

# The raft log, and a model of it.
logs_lib = static_library(
  'logs',
  '../lib/log_fixture.c',
  '../lib/tempdir.c',
  include_directories: root,
  dependencies: [cmocka_dep, cluster_dep],
)
logs_dep = declare_dependency(link_with: logs_lib, dependencies: cluster_dep)

# Operations of the mount without a kernel: it defines libfuse's answers.
fake_lib = static_library(
  'fuse_fake',
  '../lib/fuse_fake.c',
  '../lib/tempdir.c',
  include_directories: root,
  dependencies: [cmocka_dep, fs_dep, cluster_dep],
)
fake_dep = declare_dependency(link_with: fake_lib)

# A name with several addresses.
names_lib = static_library(
  'names_fake',
  '../lib/names_fake.c',
  include_directories: root,
  dependencies: [store_dep],
)
names_dep = declare_dependency(
  link_whole: names_lib,
  dependencies: cc.find_library('dl', required: false),
)

# What stands in for store/db.
db_map_lib = static_library(
  'db_map',
  '../lib/db_file.c',
  '../lib/db_map.c',
  '../lib/db_map_idle.c',
  include_directories: root,
  dependencies: [store_dep, xxhash_dep],
)
db_map_dep = declare_dependency(
  link_whole: db_map_lib,
  dependencies: xxhash_dep,
)

# No node and no store.
no_store_lib = static_library(
  'no_store',
  '../lib/no_store.c',
  include_directories: root,
  dependencies: [cmocka_dep, cluster_dep.partial_dependency(includes: true, compile_args: true)],
)
no_store_dep = declare_dependency(link_with: no_store_lib)

# Folds of open files, over that.
folds_lib = static_library(
  'folds',
  '../lib/fold_fixture.c',
  include_directories: root,
  dependencies: [cmocka_dep, fs_dep],
)
folds_dep = declare_dependency(link_with: folds_lib)
folds_wrapped = ['clock_ms', 'store_getattr', 'node_gate']

# One test program per source file: {name: [dependencies]}.
unit_tests = {
  'address': [cluster_dep],
  'arrival': [cluster_dep],
  'asker': [fixture_deps['member']],
  'ballast': [cluster_dep],
  'base': [store_dep],
  'logger': [store_dep],
  'key': [store_dep],
  'command': [store_dep],
  'entry': [store_dep],
  'apply': [store_dep],
  'content': [store_dep],
  'db': [store_dep, rocksdb_dep],
  'db_map': [db_map_dep, store_dep],
  'tree': [store_dep],
  'links': [store_dep],
  'txn': [store_dep],
  'rename': [store_dep],
  'session': [store_dep],
  'nameless': [store_dep],
  'xattr': [store_dep],
  'lock': [store_dep],
  'lockset': [store_dep],
  'read': [store_dep],
  'store': [store_dep],
  'snapshot': [store_dep],
  'verify': [store_dep],
  'applier': [store_dep],
  'check': [store_dep],
  'check_lock': [store_dep],
  'check_session': [store_dep],
  'check_xattr': [store_dep],
  'check_tree': [store_dep],
  'configuration': [cluster_dep, raft_dep],
  'consensus': [cluster_dep, harness_dep],
  'guards': [cluster_dep, harness_dep],
  'compaction': [cluster_dep],
  'driver': [fixture_deps['node']],
  'ctl': [cluster_dep],
  'datadir': [cluster_dep],
  'cluster': [huffleraft_dep],
  'library': [huffleraft_dep],
  'link': [cluster_dep, names_dep],
  'file': [cluster_dep],
  'fit': [huffleraft_dep],
  'hold': [cluster_dep],
  'pace': [cluster_dep],
  'install': [cluster_dep],
  'invite': [fixture_deps['peer']],
  'joining': [fixture_deps['traffic']],
  'liveness': [cluster_dep],
  'member': [fixture_deps['member']],
  'open': [fixture_deps['node']],
  'outbox': [cluster_dep, raft_dep],
  'moved': [cluster_dep],
  'notes': [cluster_dep],
  'peer': [fixture_deps['peer']],
  'log': [logs_dep],
  'loop': [cluster_dep],
  'progress': [cluster_dep],
  'quota': [cluster_dep],
  'propose': [fixture_deps['propose']],
  'propose_session': [fixture_deps['propose']],
  'readindex': [cluster_dep],
  'recover': [logs_dep],
  'repair': [huffleraft_dep],
  'segment': [cluster_dep],
  'space': [cluster_dep],
  'stream': [cluster_dep],
  'traffic': [fixture_deps['traffic']],
  'transfer': [fixture_deps['transfer']],
  'vote': [cluster_dep],
  'window': [cluster_dep],
  'wire': [cluster_dep],
  'node': [fixture_deps['node'], names_dep],
  'channel': [fs_dep],
  'control': [fs_dep, cluster_dep],
  'dead': [fs_dep],
  'errand': [requests_dep, fs_dep, no_store_dep],
  'due': [folds_dep, fs_dep, no_store_dep],
  'handle': [folds_dep, fs_dep, no_store_dep],
  'history': [history_dep],
  'locker': [requests_dep, fs_dep, no_store_dep],
  'ops': [fs_dep, no_store_dep],
  'request': [requests_dep, fs_dep, no_store_dep],
  'wait': [requests_dep, fs_dep, no_store_dep],
  'marks': [fs_dep],
  'notify': [fs_dep],
  'refusal': [fs_dep, cluster_dep],
  'process': [fs_dep],
  'proof': [fs_dep],
  'status': [fs_dep, cluster_dep],
  'health': [fs_dep, cluster_dep],
  'sweep': [fs_dep],
  'token': [daemon_dep],
  'fold': [fake_dep, fs_dep, cluster_dep],
  'fs_lock': [fake_dep, fs_dep, cluster_dep],
  'fs_read': [fake_dep, fs_dep, cluster_dep],
  'membership': [fake_dep, fs_dep, cluster_dep],
  'mutate': [fake_dep, fs_dep, cluster_dep],
  'readdir': [fake_dep, fs_dep, cluster_dep],
  'view': [fake_dep, fs_dep, cluster_dep],
  'write': [fake_dep, fs_dep, cluster_dep],
  'fs_xattr': [fake_dep, fs_dep, cluster_dep],
  'daemon': [daemon_dep],
  'definition': [daemon_dep],
  'logsink': [daemon_dep],
  'main': [cluster_dep, fs_dep],
  'mount_helper': [daemon_dep],
  'mount_options': [daemon_dep],
  'mountpoint': [fs_dep],
  'options': [daemon_dep],
  'value': [daemon_dep],
}

# What member_fixture.c answers.
member_wrapped = [
  'consensus_add',
  'consensus_promote',
  'consensus_readdress',
  'consensus_remove',
  'consensus_transfer',
  'consensus_view',
  'peers_exclude',
  'peers_find',
  'peers_invite',
  'peers_uninvite',
  'peers_send',
  'uv_now',
]

# Calls that a test answers itself, in the place of those of a file it needs.
unit_wrapped = {
  'arrival': ['fsync', 'peers_find', 'peers_send'],
  'asker': member_wrapped,
  'ballast': ['disk_free_bytes', 'fallocate64'],
  'base': ['pthread_create'],
  'compaction': [
    'consensus_compact',
    'log_forget',
    'store_applied_index',
    'store_disk_bytes',
    'store_flush',
    'store_pace',
    'store_reclaim',
    'store_reclaimable',
    'store_reclaim_stop',
    'store_compact_itself',
    'store_usage',
  ],
  'datadir': ['fsync'],
  'db': ['clock_ms', 'rocksdb_property_int', 'rocksdb_write'],
  'driver': [
    'applier_queued_bytes',
    'consensus_view',
    'propose_waiting',
    'store_pace',
  ],
  'due': folds_wrapped,
  'errand': requests_wrapped + ['waits_cancelled'],
  # As the C library calls pread(2) and pwrite(2) with offsets of 64 bits.
  'file': ['fsync', 'pread64', 'pwrite64', 'rename'],
  'fs_read': ['node_gate', 'process_in_call'],
  'handle': folds_wrapped,
  'hold': [
    'consensus_view',
    'log_disk_bytes',
    'log_first',
    'store_usage',
  ],
  'install': [
    'applier_close',
    'compaction_installed',
    'consensus_free',
    'driver_database_fault',
    'datadir_switch',
    'log_entry_info',
    'log_forget',
    'log_queued_bytes',
    'log_reset',
    'open_applier',
    'propose_set_target',
    'propose_skipped',
    'readindex_set_leader',
    'start_collect',
    'start_consensus',
    'start_release',
    'store_replace',
    'transfer_installed',
    'vote_term',
  ],
  'joining': traffic_wrapped,
  'library': ['node_wait_serving'],
  'liveness': ['peers_find', 'propose_add', 'store_sessions', 'uv_now'],
  'locker': requests_wrapped + ['errand_unlock'],
  'log': ['disk_free_bytes', 'pread64'],
  'logger': ['clock_ms'],
  'member': member_wrapped,
  'mountpoint': ['clock_ms', 'umount2'],
  'moved': ['datadir_set_address', 'member_ask'],
  'open': ['log_close', 'log_open', 'log_read'],
  'ops': [
    'mountpoint_check',
    'mountpoint_mount',
    'mountpoint_unmount',
    'notify_contact',
    'notify_start',
    'thread_start',
  ],
  'process': ['ferror'],
  'proof': ['process_in_call'],
  'readdir': ['store_dir_next'],
  'repair': ['notes_save_members'],
  'request': requests_wrapped,
  'snapshot': [
    'clock_ms',
    'db_backlog',
    'db_compact',
    'db_compact_itself',
    'disk_free_bytes',
  ],
  'space': ['ballast_give', 'ballast_take'],
  'traffic': traffic_wrapped,
  'transfer': [
    'fdopendir',
    'peers_find',
    'peers_send',
    'store_checkpoint',
    'store_checkpoint_end',
    'store_verify_checkpoint',
    'uv_now',
  ],
  'txn': ['db_write'],
  'view': ['clock_ms', 'process_is_at_offset'],
  'vote': ['fdatasync', 'pread64', 'pwrite64'],
  'wait': requests_wrapped + ['errand_cancel', 'lock_end'],
}

# Programs that a test runs: {name: {variable that has its path: program}}.
unit_programs = {
  'ctl': {'HUFFCTL': huffctl},
  'main': {'HUFFLERAFT': huffleraft},
}

test_support_lib = static_library(
  'test_support',
  '../lib/damage.c',
  '../lib/db_contract.c',
  '../lib/loopback.c',
  '../lib/program.c',
  '../lib/records.c',
  '../lib/store_check.c',
  '../lib/store_fixture.c',
  '../lib/store_random.c',
  '../lib/tempdir.c',
  include_directories: root,
  dependencies: [cmocka_dep, store_dep],
)

foreach name, deps : unit_tests
  wrap_args = []
  foreach call : unit_wrapped.get(name, [])
    wrap_args += '-Wl,--wrap=' + call
  endforeach
  unit_env = sanitizer_env + {'CMOCKA_MESSAGE_OUTPUT': 'TAP'}
  run_by_it = []
  foreach variable, program : unit_programs.get(name, {})
    unit_env += {variable: program.full_path()}
    run_by_it += program
  endforeach
  unit_executable = executable(
    'test_' + name,
    'test_' + name + '.c',
    include_directories: root,
    link_with: test_support_lib,
    link_args: wrap_args,
    dependencies: [cmocka_dep, deps],
  )
  unit_executables += [unit_executable] + run_by_it
  test(
    name,
    unit_executable,
    suite: 'unit',
    protocol: 'tap',
    depends: run_by_it,
    env: unit_env,
    # For what hangs: a busy machine may take twenty times as long as an idle one.
    timeout: 900,
  )
endforeach
