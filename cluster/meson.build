# What huffctl needs of this folder. It links neither libuv nor libraft.
disk_lib = static_library(
  'disk',
  'disk/datadir.c',
  'disk/dir_lock.c',
  'disk/file.c',
  'disk/repair_hints.c',
  'disk/vote.c',
  'log/index.c',
  'log/log.c',
  'log/recover.c',
  'log/segment.c',
  'log/synced.c',
  'log/writer.c',
  include_directories: root,
  dependencies: [store_dep, xxhash_dep, threads_dep],
)

cluster_lib = static_library(
  'cluster',
  'client/propose.c',
  'client/read_index.c',
  'client/session.c',
  'client/session_expiry.c',
  'disk/ballast.c',
  'disk/space.c',
  'loop/job.c',
  'loop/loop.c',
  'membership/address_change.c',
  'membership/bootstrap.c',
  'membership/change.c',
  'membership/formation.c',
  'membership/join.c',
  'membership/own_address.c',
  'net/address.c',
  'net/connection.c',
  'net/handshake.c',
  'net/listen_address.c',
  'net/peer.c',
  'net/tcp.c',
  'net/wire.c',
  'node/disk_full.c',
  'node/dispatch.c',
  'node/events.c',
  'node/lifecycle.c',
  'node/node.c',
  'node/progress.c',
  'node/quota.c',
  'node/reconcile.c',
  'node/status.c',
  'node/wiring.c',
  'quarantine/duplicate.c',
  'quarantine/quarantine.c',
  'quarantine/rollback.c',
  'raft/configuration.c',
  'raft/consensus.c',
  'raft/entry_cache.c',
  'raft/receive.c',
  'raft/send.c',
  'raft/start.c',
  'raft/workarounds.c',
  'replica/replica.c',
  'replica/rpc.c',
  'replica/stored_state.c',
  'replica/throttle.c',
  'snapshot/compaction.c',
  'snapshot/install.c',
  'snapshot/receive.c',
  'snapshot/repair.c',
  'snapshot/retention.c',
  'snapshot/send.c',
  link_with: disk_lib,
  include_directories: root,
  dependencies: [store_dep, raft_dep, uv_dep, xxhash_dep, crypto_dep, threads_dep],
)

huffctl = executable(
  'huffctl',
  'huffctl/deadline.c',
  'huffctl/inspect.c',
  'huffctl/main.c',
  'huffctl/mount.c',
  'huffctl/output.c',
  include_directories: root,
  link_with: disk_lib,
  dependencies: [store_dep, xxhash_dep, jansson_dep],
  install: true,
)

cluster_dep = declare_dependency(
  link_with: [cluster_lib, disk_lib],
  include_directories: root,
  dependencies: [store_dep, raft_dep, uv_dep, xxhash_dep, crypto_dep, threads_dep],
)

# What other programs link. It is static, because libraft's archive, which is
# pinned and linked statically, cannot go into a shared library.
huffleraft_lib = static_library(
  'huffleraft',
  'api/huffleraft.c',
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
  args: [huffctl, files('../docs/man/huffctl.1')],
  suite: 'lint',
)
