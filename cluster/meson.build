# What huffctl needs of this folder. It links neither libuv nor libraft.
disk_lib = static_library(
  'disk',
  'checksum.c',
  'datadir.c',
  'file.c',
  'log.c',
  'notes.c',
  'recover.c',
  'segment.c',
  'synced.c',
  'vote.c',
  'writer.c',
  include_directories: root,
  dependencies: [store_dep, xxhash_dep, threads_dep],
)

cluster_lib = static_library(
  'cluster',
  'address.c',
  'arrival.c',
  'asker.c',
  'ballast.c',
  'change.c',
  'compaction.c',
  'configuration.c',
  'consensus.c',
  'driver.c',
  'duplicate.c',
  'events.c',
  'fit.c',
  'founder.c',
  'full.c',
  'hold.c',
  'install.c',
  'joining.c',
  'link.c',
  'liveness.c',
  'loop.c',
  'member.c',
  'moved.c',
  'node.c',
  'open.c',
  'outbox.c',
  'pace.c',
  'peer.c',
  'progress.c',
  'propose.c',
  'publish.c',
  'quarantine.c',
  'quota.c',
  'readindex.c',
  'receive.c',
  'repair.c',
  'rollback.c',
  'session.c',
  'space.c',
  'start.c',
  'stranger.c',
  'stream.c',
  'traffic.c',
  'transfer.c',
  'window.c',
  'wire.c',
  link_with: disk_lib,
  include_directories: root,
  dependencies: [store_dep, raft_dep, uv_dep, xxhash_dep, crypto_dep, threads_dep],
)

huffctl = executable(
  'huffctl',
  'ctl.c',
  include_directories: root,
  link_with: disk_lib,
  dependencies: [store_dep, xxhash_dep],
  install: true,
)

install_man('huffctl.1', 'huffleraft-log.5', 'huffleraft-protocol.7')

cluster_dep = declare_dependency(
  link_with: [cluster_lib, disk_lib],
  include_directories: root,
  dependencies: [store_dep, raft_dep, uv_dep, xxhash_dep, crypto_dep, threads_dep],
)

# What other programs link. It is static, because libraft's archive, which is
# pinned and linked statically, cannot go into a shared library.
huffleraft_lib = static_library(
  'huffleraft',
  'library.c',
  'library_open.c',
  include_directories: root,
  dependencies: [store_dep, uv_dep, threads_dep],
  link_whole: [cluster_lib, disk_lib, store_lib],
  install: true,
)
huffleraft_dep = declare_dependency(
  link_with: huffleraft_lib,
  include_directories: [root, include_directories('.')],
  dependencies: [raft_dep, uv_dep, rocksdb_dep, xxhash_dep, crypto_dep, threads_dep],
)
install_headers('huffleraft.h')
import('pkgconfig').generate(
  name: 'huffleraft',
  description: 'A replicated tree of keys, embedded',
  version: meson.project_version(),
  # By name alone: the library itself would add where this machine has libraft.
  libraries: ['-L${libdir}', '-lhuffleraft', '-l:libraft.a', '-pthread'],
  requires: ['libuv', 'rocksdb', 'libxxhash', 'libcrypto'],
)

# Every option is in the manual, and nothing else.
test(
  'options_manual_ctl',
  files('../tests/lint/options.sh'),
  args: [huffctl, files('huffctl.1')],
  suite: 'lint',
)
