# The mount: a library, so that tests and the daemon link the same object files.
# Whoever links it links a node as well: the real one, or a test's.
fs_lib = static_library(
  'fs',
  'channel.c',
  'control.c',
  'copy.c',
  'dead.c',
  'due.c',
  'errand.c',
  'fold.c',
  'handle.c',
  'health.c',
  'inspect.c',
  'lock.c',
  'locker.c',
  'marks.c',
  'membership.c',
  'mountinfo.c',
  'mountpoint.c',
  'mutate.c',
  'notify.c',
  'ops.c',
  'pages.c',
  'park.c',
  'process.c',
  'proof.c',
  'read.c',
  'readdir.c',
  'refusal.c',
  'request.c',
  'status.c',
  'sweep.c',
  'view.c',
  'wait.c',
  'wal.c',
  'write.c',
  'xattr.c',
  include_directories: root,
  dependencies: [store_dep, fuse_dep, jansson_dep, uv_dep, threads_dep],
)

fs_dep = declare_dependency(
  link_with: fs_lib,
  include_directories: root,
  dependencies: [store_dep, fuse_dep, jansson_dep, uv_dep, threads_dep],
)
# The daemon but for main() and the mount: what unit tests can reach.
daemon_args = systemd_dep.found() ? ['-DHAVE_SYSTEMD'] : []

daemon_lib = static_library(
  'daemon',
  'config_file.c',
  'daemon.c',
  'definition.c',
  'logsink.c',
  'mount_helper.c',
  'mount_options.c',
  'options.c',
  'rlimits.c',
  'token.c',
  'value.c',
  include_directories: root,
  c_args: daemon_args,
  dependencies: [cluster_dep, store_dep, systemd_dep],
)

daemon_dep = declare_dependency(
  link_with: daemon_lib,
  include_directories: root,
  dependencies: [cluster_dep, store_dep, systemd_dep],
)

huffleraft = executable(
  'huffleraft',
  'main.c',
  include_directories: root,
  dependencies: [daemon_dep, fs_dep, cluster_dep],
  install: true,
)

# For mount(8), which looks there only: by the name of the type, and by the one
# that the kernel shows.
foreach type : ['huffleraft', 'fuse.huffleraft']
  install_symlink(
    'mount.' + type,
    pointing_to: get_option('prefix') / get_option('bindir') / 'huffleraft',
    install_dir: '/sbin',
  )
endforeach

install_man('huffleraft.8')

# Every option is in the manual, and nothing else.
test(
  'options_manual',
  files('../tests/lint/options.sh'),
  args: [huffleraft, files('huffleraft.8')],
  suite: 'lint',
)
