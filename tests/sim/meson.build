# Whole nodes on simulated machines. What stands in for threads, libuv, disk,
# files and the database is linked before the libraries that have the real ones.
sim_lib = static_library(
  'sim',
  'check.c',
  'clients.c',
  'core.c',
  'fault.c',
  'history.c',
  'holds.c',
  'lives.c',
  'looks.c',
  'machine.c',
  'members.c',
  'restore.c',
  'sim.c',
  'sim_apply.c',
  'sim_calls.c',
  'sim_disk.c',
  'sim_files.c',
  'sim_loop.c',
  'sim_net.c',
  'sim_uv.c',
  'story.c',
  'world.c',
  '../lib/fixtures/store_check.c',
  '../lib/fixtures/store_fixture.c',
  '../lib/fixtures/tempdir.c',
  include_directories: root,
  dependencies: [cmocka_dep, cluster_dep, raft_dep, uv_dep, xxhash_dep],
)
sim_dep = declare_dependency(
  link_whole: sim_lib,
  # Messages of old connections: see core.c.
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
foreach name : ['lives', 'guards']
  sim_tests += {
    name: executable(
      'test_' + name,
      'test_' + name + '.c',
      include_directories: root,
      dependencies: sim_dep,
    ),
  }
  # Another name than the unit test's.
  test('sim_' + name, sim_tests[name], suite: 'sim', protocol: 'tap', timeout: 900)
endforeach

# New seeds, for a while: tests/run.sh --long asks for them.
test(
  'seeds',
  sim_tests['lives'],
  args: ['--seed', 'now', '--seconds', '90'],
  suite: 'seeds',
  protocol: 'tap',
  timeout: 900,
)
