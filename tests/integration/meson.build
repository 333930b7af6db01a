# Integration tests on real mounts. Each runs in its own namespaces: see
# lib/isolated.sh.
#
# The suite `shell` runs for every change. A test belongs here only if it cannot
# fail by chance: it waits for conditions and asserts nothing about durations.
# {script: arguments}
quick_tests = {
  'admin/backup': [],
  'admin/backup_rotate': [],
  'faults/blocked_proc': [],
  'cluster/bootstrap_expect': [],
  'cluster/cache_locks': [],
  'cluster/cache_names': [],
  'admin/check_config': [],
  'cluster/cluster': [],
  'posix/compare': ['150', '3600', '1', '397'], # Sequences, seconds, seed, step.
  'faults/copied_data': [],
  'faults/crash': ['3', '1'], # Rounds and a seed.
  'posix/crud': [],
  'admin/cycles': ['16'],
  'posix/deep': [],
  'cluster/default_port': [],
  'faults/damaged_history': [],
  'faults/dead_mount': ['1', 'native', 'old_kernel', 'failed_starts', 'directory_below'],
  'cluster/embedded_node': [],
  'cluster/empty_node': [],
  'cluster/encryption': [],
  'admin/environment': [],
  'posix/errors': [],
  'posix/exec_unwritten': [],
  'cluster/expiry': [],
  'admin/export': [],
  'cluster/failover': ['2'], # Rounds.
  'admin/foreign_config': [],
  'admin/fstab': [],
  'faults/full_disk': [],
  'faults/full_flush': [],
  'faults/full_idle': [],
  'admin/health': [],
  'admin/history': [],
  'faults/history_busy': ['250', '4M'], # Commits, and the history's size.
  'faults/history_clocks': [],
  'posix/hidden_callers': [],
  'admin/huffctl': [],
  'admin/huffctl_check': [],
  'admin/huffctl_cluster': [],
  'admin/huffctl_get': [],
  'admin/huffctl_history': [],
  'admin/huffctl_join': [],
  'admin/huffctl_node': [],
  'admin/huffctl_put': [],
  'admin/huffctl_put_user': [],
  'admin/huffctl_watch': [],
  'admin/completion': [],
  'admin/import': [],
  'faults/import_kills': [],
  'admin/import_safety': [],
  'cluster/inotify': [],
  'faults/keeper': [],
  'faults/last_byte': [],
  'admin/lock_list': [],
  'faults/lost_log': [],
  'admin/manual': [],
  'cluster/membership': [],
  'admin/metrics': [],
  'posix/names': ['1500'],
  'posix/new_file': [],
  'admin/notify': [],
  'cluster/old_members': [],
  'posix/orphan': [],
  'cluster/orphan_cluster': [],
  'cluster/recover': [],
  'faults/recover_killed': ['rename'], # System calls.
  'cluster/learner': [],
  'cluster/leases': [],
  'admin/released_history': ['0d4301d'],
  'admin/reload': [],
  'admin/reload_checks': [],
  'posix/rename': [],
  'admin/recipes': [],
  'admin/renewal': [],
  'admin/restart': [],
  'admin/revisions': [],
  'admin/rotation': ['token'],
  'cluster/round_trips': [],
  'cluster/same_configuration': [],
  'faults/sizeless_disk': [],
  'admin/snapshot_file': [],
  'admin/stop_waiting': [],
  'cluster/stale': [],
  'cluster/txn': [],
  'posix/read_view': [],
  'posix/syscalls': [],
  'faults/transfers': ['1', '1'], # Rounds and a seed.
  'admin/unmounted': [],
  'admin/user_limits': [],
  'faults/verify': ['flip'],
  'cluster/watch': [],
  'cluster/witness': [],
  'posix/write_forms': [],
  'cluster/wrong_restore': [],
}

# The suite `long` has the tests that use new seeds, assert time bounds or are
# slow. {script: timeout in seconds}
long_tests = {
  'cluster/addresses': 120,
  'cluster/bootstrap_random': 600,
  'admin/backup_large': 600,
  'cluster/recover_survivors': 300,
  'faults/broken_disk': 120,
  'faults/btrfs': 300,
  'posix/cache': 180,
  'cluster/cache_cluster': 240,
  'faults/cache_faults': 600,
  'faults/cache_killed': 600,
  'cluster/catchup': 600,
  'faults/copied_data_faults': 300,
  'faults/corrupt': 240,
  'faults/huffctl_join_faults': 300,
  'posix/stale_directory': 180,
  'cluster/deferred_cluster': 120,
  'faults/embedded_snapshot': 300,
  'faults/expiry_faults': 400,
  'faults/floods': 240,
  'faults/full_cluster': 120,
  'cluster/grow': 240,
  'faults/huffctl_faults': 240,
  'faults/import_faults': 600,
  'posix/interrupts': 120,
  'faults/keeper_cluster': 300,
  'cluster/large_cluster': 240,
  'posix/large_value': 120,
  'faults/loadcheck': 60,
  'faults/learner_faults': 300,
  'faults/lock_loss': 300,
  'posix/locks': 600,
  'faults/lost_log_cluster': 240,
  'faults/metrics_faults': 400,
  'posix/mmap': 300,
  'admin/mount_again': 120,
  'cluster/address_change': 120,
  'cluster/name_lookup': 240,
  'cluster/names_cluster': 240,
  'admin/ordinary_user': 60,
  'faults/partition': 300,
  'faults/port': 120,
  'admin/quota': 180,
  'faults/corruption_matrix': 600,
  'admin/rolling': 180,
  'admin/slow_start': 240,
  'faults/small_member': 600,
  'faults/snapshot_rejected': 240,
  'faults/stale_faults': 300,
  'faults/stale_restart': 300,
  'cluster/start_without_quorum': 240,
  'admin/status': 120,
  'cluster/storm': 180,
  'faults/syscalls_faults': 600,
  'admin/token_files': 120,
  'posix/tools': 500,
  'posix/xattr': 300,
  'cluster/xattr_cluster': 240,
  'posix/xattr_cost': 180,
}
# These tests of the suite `long` run one at a time, with the machine to
# themselves. {name: [script, arguments, timeout in seconds]}
long_serial_tests = {
  'blocked_proc_timed': ['faults/blocked_proc', ['timed'], 120],
  'bootstrap_expect_all': ['cluster/bootstrap_expect', ['slow'], 300],
  'cache_locks_leases': ['cluster/cache_locks', ['500', '--read-mode', 'lease', '--inotify'], 600],
  'cache_locks_long': ['cluster/cache_locks', ['500'], 600],
  'cache_killed_user': ['faults/cache_killed', ['10', 'user'], 600],
  'chaos_all': ['faults/chaos', ['all', '10'], 400],
  'chaos_crash': ['faults/chaos', ['crash', '20'], 400],
  'chaos_learners': ['faults/chaos', ['all', '12', '3+2'], 500],
  'chaos_learners_network': ['faults/chaos', ['network', '12', '3+2'], 500],
  'chaos_lease_all': ['faults/chaos', ['all', '12', '3', '', 'lease'], 500],
  'chaos_lease_crash': ['faults/chaos', ['crash', '20', '3', '', 'lease'], 400],
  'chaos_lease_learners': ['faults/chaos', ['all', '12', '3+2', '', 'mixed'], 500],
  'chaos_lease_network': ['faults/chaos', ['network', '12', '3', '', 'lease'], 400],
  'chaos_lease_pause': ['faults/chaos', ['pause', '10', '3', '', 'lease'], 400],
  'chaos_lease_stop': ['faults/chaos', ['stop', '20', '3', '', 'lease'], 400],
  'chaos_network': ['faults/chaos', ['network', '12'], 400],
  'chaos_pause': ['faults/chaos', ['pause', '10'], 400],
  'chaos_stop': ['faults/chaos', ['stop', '20'], 400],
  'compaction': ['cluster/compaction', [], 300],
  'compaction_million': ['cluster/compaction', ['1000000', '640', '3'], 1200],
  'compaction_three': ['cluster/compaction', ['', '', '3'], 600],
  'compare_many': ['posix/compare', ['2000', '3600', '1', '397'], 900],
  'compare_three': ['posix/compare', ['300', '250', '1', '397', '3'], 700],
  'crash_seeds': ['faults/crash', ['10'], 300],
  'fairness': ['cluster/fairness', [], 400],
  'cycles_many': ['admin/cycles', ['100'], 400],
  'cycles_three': ['admin/cycles', ['100', '3'], 400],
  'dead_mount_long': ['faults/dead_mount', ['20', 'native', 'old_kernel', 'orphaned_start'], 400],
  'deep_timed': ['posix/deep', ['timed'], 400],
  'failover_gaps': ['cluster/failover', ['20'], 600],
  'failover_time': ['cluster/failover_time', ['3', 'plain'], 300],
  'failover_time_five': ['cluster/failover_time', ['5', 'tls'], 300],
  'full_backlog': ['faults/full_backlog', [], 300],
  'full_flush_long': ['faults/full_flush', ['35'], 150],
  'huffctl_check_all': ['admin/huffctl_check', ['slow'], 400],
  'history_busy_day': ['faults/history_busy', [], 1800],
  'history_limits': ['faults/history_limits', [], 600],
  'history_model': ['faults/history_model', [], 1800],
  'huffctl_get_long': ['admin/huffctl_get', ['100'], 300],
  'huffctl_watch_no_quorum': ['admin/huffctl_watch', ['no_quorum'], 240],
  'import_kills_random': ['faults/import_kills', ['20'], 1800],
  'hung_disk': ['faults/hung_disk', [], 150],
  'inotify_programs': ['cluster/inotify_programs', [], 240],
  'inotify_races': ['faults/inotify_races', ['plain'], 400],
  'inotify_races_cache': ['faults/inotify_races', ['cache'], 400],
  'inotify_races_user': ['faults/inotify_races', ['user'], 400],
  'interrupts_three': ['posix/interrupts', ['3'], 120],
  'keeper_user': ['faults/keeper', ['user'], 300],
  'leases_timed': ['cluster/leases', ['timed'], 120],
  'lock_list_limits': ['admin/lock_list', ['limits'], 240],
  'mmap_one': ['posix/mmap', ['1'], 300],
  'names_many': ['posix/names', [], 400],
  'recipes_lost_lock': ['admin/recipes', ['lost_lock'], 240],
  'recover_killed_all': ['faults/recover_killed', [], 900],
  'old_members_all': ['cluster/old_members', ['slow'], 300],
  'verify_all': ['faults/verify', [], 300],
  'resets': ['faults/resets', [], 300],
  'rolling_defaults': ['admin/rolling', ['5'], 120],
  'rotation_certificates': ['admin/rotation', ['certificates'], 240],
  'read_view_three': ['posix/read_view', ['3'], 120],
  'same_configuration_all': ['cluster/same_configuration', ['slow'], 300],
  'snapshot_file_idle': ['admin/snapshot_file', ['slow'], 300],
  'small_member_released': ['faults/small_member', ['0d4301d'], 1200],
  'stall': ['faults/stall', [], 240],
  'storm_one': ['cluster/storm', ['12', '1', '1'], 180],
  'tools_long': ['posix/tools', ['3', 'long'], 1200],
  'tools_one': ['posix/tools', ['1'], 300],
  'transfers_faults': ['faults/transfers', ['12'], 600],
  'reload_rolling': ['admin/reload_rolling', [], 600],
  'reload_waiting': ['admin/reload', ['slow'], 300],
  'reload_released': ['admin/reload_checks', ['released', '1e72871'], 1200],
  'reload_upgrade': ['admin/reload_rolling', ['2', '0d4301d'], 1200],
  'renewal_all': ['admin/renewal', ['all'], 300],
  'upgrade_three_releases': ['admin/upgrade_three_releases', [], 1200],
  'user_limits_all': ['admin/user_limits', ['all'], 600],
  'user_limits_released': ['admin/user_limits', ['released', '55ae1f3'], 300],
  'watch_notices': ['faults/watch_notices', [], 300],
  'witness_all': ['cluster/witness', ['slow'], 600],
  'witness_released': ['cluster/witness', ['released', '1e72871'], 1200],
  'write_forms_no_ptrace': ['posix/write_forms', ['3', 'ptrace'], 600],
  'write_forms_pid_namespace': ['posix/write_forms', ['3', 'pid'], 600],
  'write_forms_three': ['posix/write_forms', ['3'], 600],
  'wrong_restore_all': ['cluster/wrong_restore', ['slow'], 300],
  'xattr_cost_three': ['posix/xattr_cost', ['3'], 180],
}
# These run once for each release in tests/compat/releases, as NAME_RELEASE, with
# its commit as their first argument. The first list belongs to the suite `shell`,
# and the second to long_serial_tests. {name: [script, further arguments]}
quick_release_tests = ['admin/cluster_version', 'admin/huffctl_upgrade', 'admin/released_data']
long_release_tests = {
  'huffctl_release': ['admin/huffctl_upgrade', ['program']],
  'old_members_released': ['cluster/old_members_released', []],
  'upgrade': ['admin/upgrade', []],
  'upgrade_encryption': ['admin/upgrade_encryption', []],
  'upgrade_leases': ['admin/upgrade_leases', []],
  'upgrade_tokens': ['admin/upgrade_tokens', []],
  'version_faults': ['faults/version_faults', []],
}
# The suite `kernel` repeats these on the kernels of Debian 12 and 13. {script:
# arguments}
kernel_tests = {
  'cluster/cache_cluster': [],
  'cluster/cache_locks': [],
  'cluster/cache_names': [],
  'faults/cache_killed': ['1'],
  'faults/dead_mount': ['2', 'native'],
  'posix/exec_unwritten': [],
  'cluster/inotify': [],
  'faults/keeper': [],
  'admin/reload': [],
  'admin/reload_rolling': ['7'], # 21 reloads.
  'posix/rename': [],
  'posix/read_view': [],
  'posix/syscalls': [],
  'cluster/watch': [],
}

sanitizer = get_option('b_sanitize').split(',')[0]
integration_env = sanitizer_env + {
  'HUFFCTL': huffctl.full_path(),
  'HUFFLERAFT': huffleraft.full_path(),
  'KERNELS': meson.project_build_root() / 'kernels',
  'RELEASES': meson.project_build_root() / 'releases',
  'TOOLS': meson.project_build_root() / 'tests' / 'tools',
  'SANITIZER': sanitizer == 'none' ? '' : sanitizer,
}
# Sanitizers slow the daemon down.
time_factor = sanitizer == 'none' ? 1 : 3
integration_depends = [
  clockjump,
  compare,
  corrupt_nlink,
  countops,
  history,
  huffctl,
  huffleraft,
  library_node,
  loadcheck,
  overwrite,
  read_after_write,
  slowapply,
  slowreply,
  slowsync,
  stale_lookup,
  storm,
  txnhook,
  watch_value,
]

isolated = files('lib/isolated.sh')
integration_timeout = 900 * time_factor # Seconds; most tests need about 10.

# {name: [script, arguments]}
quick_runs = {'inotify_cache': ['cluster/inotify', ['cache=600']]}
foreach script, arguments : quick_tests
  quick_runs += {paths.name(script): [script, arguments]}
endforeach

foreach line : paths.read('../compat/releases').strip().split('\n')
  if line.startswith('#')
    continue
  endif
  commit = line.split()[0]
  suffix = '_' + line.split()[1]
  foreach script : quick_release_tests
    quick_runs += {paths.name(script) + suffix: [script, [commit]]}
  endforeach
  foreach name, entry : long_release_tests
    long_serial_tests += {name + suffix: [entry[0], [commit] + entry[1], 1200]}
  endforeach
endforeach

foreach name, entry : quick_runs
  test(
    name,
    isolated,
    args: [files(entry[0] + '.sh')] + entry[1],
    suite: 'shell',
    protocol: 'tap',
    # Start the slowest tests first.
    priority: name in ['cluster', 'membership', 'write_forms'] ? 1 : 0,
    depends: integration_depends,
    env: integration_env + {'TEST_TIMEOUT': (integration_timeout - 10).to_string()},
    timeout: integration_timeout,
  )
endforeach

foreach name, limit : long_tests
  test(
    paths.name(name),
    isolated,
    args: files(name + '.sh'),
    suite: 'long',
    protocol: 'tap',
    depends: integration_depends,
    env: integration_env + {'TEST_TIMEOUT': (limit * time_factor - 10).to_string()},
    timeout: limit * time_factor,
  )
endforeach

foreach name, entry : long_serial_tests
  test(
    name,
    isolated,
    args: [files(entry[0] + '.sh')] + entry[1],
    suite: 'long',
    protocol: 'tap',
    is_parallel: false,
    depends: integration_depends,
    env: integration_env + {'TEST_TIMEOUT': (entry[2] * time_factor - 10).to_string()},
    timeout: entry[2] * time_factor,
  )
endforeach

# It may download Prometheus, which is impossible in a network namespace.
test(
  'prometheus',
  files('../lib/with_prometheus.sh'),
  args: [meson.project_build_root() / 'prometheus', isolated, files('admin/prometheus.sh')],
  suite: 'long',
  protocol: 'tap',
  depends: integration_depends,
  env: integration_env,
  timeout: 900,
)

if rocksdb_dep.version().version_compare('<8')
  test(
    'mixed_rocksdb',
    files('admin/mixed_rocksdb.sh'),
    suite: 'long',
    protocol: 'tap',
    depends: integration_depends,
    env: integration_env + {'TRIXIE_ROOT': meson.project_build_root() / 'trixie'},
    timeout: 600,
  )
endif

foreach release : ['bookworm', 'trixie']
  foreach name, arguments : kernel_tests
    test(
      release + '_' + paths.name(name),
      files('../kernel/run.sh'),
      args: [release, files(name + '.sh')] + arguments,
      suite: 'kernel',
      protocol: 'tap',
      is_parallel: false,
      depends: integration_depends,
      env: integration_env + {'TEST_TIMEOUT': '1800'}, # reload_rolling takes 900.
      timeout: 2400, # The first one downloads the kernel.
    )
  endforeach
endforeach
