# Stories on real mounts, each in a world of its own: see isolated.sh.
#
# Suite shell: what every change is tried with. A story is here when it cannot
# fail by chance: it waits for what must happen, and for nothing else, and has
# no opinion on how long anything takes. {name: its arguments}
stories = {
  'blocked_proc': [],
  'cluster': [],
  'compare': ['150', '3600', '1', '397'], # Sequences, seconds, seed, step.
  'copied_data': [],
  'crash': ['3', '1'], # Rounds and a seed.
  'crud': [],
  'cycles': ['16'],
  'dead_mount': ['1', 'native', 'old_kernel', 'failed_starts', 'directory_below'],
  'empty_node': [],
  'environment': [],
  'errors': [],
  'exec_unwritten': [],
  'failover': ['2'], # Rounds.
  'fstab': [],
  'full_disk': [],
  'full_flush': [],
  'health': [],
  'hidden_callers': [],
  'huffctl': [],
  'last_byte': [],
  'lost_log': [],
  'membership': [],
  'names': ['1500'],
  'new_file': [],
  'notify': [],
  'orphan': [],
  'orphan_cluster': [],
  'released_data': ['3ab7e81'],
  'rename': [],
  'restart': [],
  'sizeless_disk': [],
  'snapshot_read': [],
  'syscalls': [],
  'write_forms': [],
}

# Suite long: new seeds, bounds of time, and what takes long. {name: the most it
# may take, in seconds}
long_stories = {
  'addresses': 120,
  'broken_disk': 120,
  'btrfs': 300,
  'cache': 180,
  'cache_cluster': 240,
  'cache_faults': 600,
  'catchup': 600,
  'copied_data_faults': 300,
  'corrupt': 240,
  'dead': 180,
  'fold_cluster': 120,
  'full_cluster': 120,
  'grow': 240,
  'interrupts': 120,
  'large_cluster': 240,
  'large_value': 120,
  'loadcheck': 60,
  'lock_loss': 300,
  'locks': 600,
  'lost_log_cluster': 240,
  'mmap': 300,
  'mount_again': 120,
  'moved': 120,
  'name_lookup': 240,
  'names_cluster': 240,
  'ordinary_user': 60,
  'partition': 300,
  'port': 120,
  'quota': 180,
  'rot': 600,
  'rolling': 180,
  'start_without_quorum': 240,
  'status': 120,
  'storm': 180,
  'syscalls_faults': 600,
  'token_files': 120,
  'tools': 500,
  'xattr': 300,
  'xattr_cluster': 240,
  'xattr_cost': 180,
}
# These leave no time to others: {name: [script, arguments, the most it may take]}
long_stories_alone = {
  'blocked_proc_timed': ['blocked_proc', ['timed'], 120],
  'chaos_all': ['chaos', ['all', '10'], 400],
  'chaos_crash': ['chaos', ['crash', '20'], 400],
  'chaos_network': ['chaos', ['network', '12'], 400],
  'chaos_pause': ['chaos', ['pause', '10'], 400],
  'chaos_stop': ['chaos', ['stop', '20'], 400],
  'compaction': ['compaction', [], 300],
  'compaction_million': ['compaction', ['1000000', '640', '3'], 1200],
  'compaction_three': ['compaction', ['', '', '3'], 600],
  'compare_many': ['compare', ['2000', '3600', '1', '397'], 900],
  'compare_three': ['compare', ['300', '250', '1', '397', '3'], 700],
  'crash_seeds': ['crash', ['10'], 300],
  'crowd': ['crowd', [], 400],
  'cycles_many': ['cycles', ['100'], 400],
  'cycles_three': ['cycles', ['100', '3'], 400],
  'dead_mount_long': ['dead_mount', ['20', 'native', 'old_kernel', 'orphaned_start'], 400],
  'failover_gaps': ['failover', ['20'], 600],
  'full_backlog': ['full_backlog', [], 300],
  'full_flush_long': ['full_flush', ['35'], 150],
  'hung_disk': ['hung_disk', [], 150],
  'interrupts_three': ['interrupts', ['3'], 120],
  'mmap_one': ['mmap', ['1'], 300],
  'names_many': ['names', [], 400],
  'rolling_defaults': ['rolling', ['5'], 120],
  'snapshot_read_three': ['snapshot_read', ['3'], 120],
  'stall': ['stall', [], 240],
  'storm_one': ['storm', ['12', '1', '1'], 180],
  'tools_long': ['tools', ['3', 'long'], 1200],
  'tools_one': ['tools', ['1'], 300],
  'upgrade': ['upgrade', ['3ab7e81'], 1200],
  'write_forms_no_ptrace': ['write_forms', ['3', 'ptrace'], 600],
  'write_forms_pid_namespace': ['write_forms', ['3', 'pid'], 600],
  'write_forms_three': ['write_forms', ['3'], 600],
  'xattr_cost_three': ['xattr_cost', ['3'], 180],
}
# These also run on the kernels of Debian 12 and 13: {name: its arguments}
kernel_stories = {
  'dead_mount': ['2', 'native'],
  'exec_unwritten': [],
  'rename': [],
  'snapshot_read': [],
  'syscalls': [],
}

sanitizer = get_option('b_sanitize').split(',')[0]
story_env = sanitizer_env + {
  'HUFFCTL': huffctl.full_path(),
  'HUFFLERAFT': huffleraft.full_path(),
  'KERNELS': meson.project_build_root() / 'kernels',
  'RELEASES': meson.project_build_root() / 'releases',
  'TOOLS': meson.project_build_root() / 'tests' / 'tools',
  'SANITIZER': sanitizer == 'none' ? '' : sanitizer,
}
# Daemons of sanitizers are slow.
patience = sanitizer == 'none' ? 1 : 3
story_depends = [
  compare,
  countops,
  history,
  huffctl,
  huffleraft,
  loadcheck,
  looks,
  overwrite,
  pairs,
  slowreply,
  slowsync,
  spoil_links,
  storm,
  watch_value,
]

isolated = files('isolated.sh')
story_limit = 900 * patience # Seconds. Some 10 are needed.

foreach name, arguments : stories
  test(
    name,
    isolated,
    args: [files(name + '.sh')] + arguments,
    suite: 'shell',
    protocol: 'tap',
    priority: name in ['cluster', 'membership', 'write_forms'] ? 1 : 0, # The longest first.
    depends: story_depends,
    env: story_env + {'STORY_LIMIT': (story_limit - 10).to_string()},
    timeout: story_limit,
  )
endforeach

foreach name, limit : long_stories
  test(
    name,
    isolated,
    args: files(name + '.sh'),
    suite: 'long',
    protocol: 'tap',
    depends: story_depends,
    env: story_env + {'STORY_LIMIT': (limit * patience - 10).to_string()},
    timeout: limit * patience,
  )
endforeach

foreach name, story : long_stories_alone
  test(
    name,
    isolated,
    args: [files(story[0] + '.sh')] + story[1],
    suite: 'long',
    protocol: 'tap',
    is_parallel: false,
    depends: story_depends,
    env: story_env + {'STORY_LIMIT': (story[2] * patience - 10).to_string()},
    timeout: story[2] * patience,
  )
endforeach

if rocksdb_dep.version().version_compare('<8')
  test(
    'mixed_rocksdb',
    files('mixed_rocksdb.sh'),
    suite: 'long',
    protocol: 'tap',
    depends: story_depends,
    env: story_env + {'TRIXIE_ROOT': meson.project_build_root() / 'trixie'},
    timeout: 600,
  )
endif

foreach release : ['bookworm', 'trixie']
  foreach name, arguments : kernel_stories
    test(
      release + '_' + name,
      files('../kernel/run.sh'),
      args: [release, files(name + '.sh')] + arguments,
      suite: 'kernel',
      protocol: 'tap',
      is_parallel: false,
      depends: story_depends,
      env: story_env + {'STORY_LIMIT': '900'},
      timeout: 1500, # The first one downloads the kernel.
    )
  endforeach
endforeach
