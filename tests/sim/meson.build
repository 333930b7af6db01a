# The deterministic simulator; see sim.h. Its replacements for threads, libuv,
# the log, files and the database are linked before the libraries with the real
# ones.
sim_lib = static_library(
  'sim',
  'clients.c',
  'core_hooks.c',
  'faults.c',
  'guard_scenarios.c',
  'history.c',
  'invariants.c',
  'machine.c',
  'members.c',
  'open_files.c',
  'restore_scenarios.c',
  'runner.c',
  'sim.c',
  'sim_apply.c',
  'sim_disk.c',
  'sim_files.c',
  'sim_loop.c',
  'sim_net.c',
  'sim_uv.c',
  'simulation.c',
  '../lib/fixtures/store_check.c',
  '../lib/fixtures/store_fixture.c',
  '../lib/fixtures/tempdir.c',
  include_directories: root,
  dependencies: [cmocka_dep, cluster_dep, raft_dep, uv_dep, xxhash_dep],
)
sim_dep = declare_dependency(
  link_whole: sim_lib,
  # Records messages for replay; see core_hooks.c.
  link_args: '-Wl,--wrap=consensus_receive',
  dependencies: [
    cmocka_dep,
    cluster_dep,
    raft_dep,
    uv_dep,
    xxhash_dep,
    db_map_dep,
    cc.find_library('dl', required: false),
  ],
)

sim_tests = {}
foreach name : ['random', 'guards', 'failover']
  sim_tests += {
    name: executable(
      'test_' + name,
      'test_' + name + '.c',
      include_directories: root,
      dependencies: sim_dep,
    ),
  }
  # The prefix distinguishes them from the unit tests.
  test('sim_' + name, sim_tests[name], suite: 'sim', protocol: 'tap', timeout: 900)
endforeach

# New seeds for a fixed time; run by tests/run.sh --long.
test(
  'seeds',
  sim_tests['random'],
  args: ['--seed', 'now', '--seconds', '90'],
  suite: 'seeds',
  protocol: 'tap',
  timeout: 900,
)
