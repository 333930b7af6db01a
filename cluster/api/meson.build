# The library that other programs link, static and shared.
api_dependencies = [raft_dep, uv_dep, rocksdb_dep, xxhash_dep, ssl_dep, crypto_dep, threads_dep]

huffleraft_lib = static_library(
  'huffleraft',
  'config.c',
  'huffleraft.c',
  include_directories: root,
  dependencies: [store_dep, uv_dep, threads_dep],
  link_whole: [cluster_lib, disk_lib, store_lib],
  install: true,
)
huffleraft_dep = declare_dependency(
  link_with: huffleraft_lib,
  include_directories: [root, include_directories('..')],
  dependencies: api_dependencies,
)

# The first number is the soname's. It changes only if compiled programs break.
huffleraft_shared = shared_library(
  'huffleraft',
  'libraft_pic.c',
  version: '0.2.0',
  link_whole: huffleraft_lib,
  link_args: ['-Wl,--exclude-libs,libraft.a', '-Wl,--wrap=stderr,--wrap=__progname'],
  dependencies: api_dependencies,
  install: true,
)

install_headers('../huffleraft.h')

# Below any prefix but /usr, the loader may not find the library by itself.
runpath = get_option('prefix') == '/usr' ? [] : ['-Wl,-rpath,${libdir}']
import('pkgconfig').generate(
  name: 'huffleraft',
  description: 'A replicated tree of keys, embedded',
  version: meson.project_version(),
  libraries: ['-L${libdir}', '-lhuffleraft', '-pthread'] + runpath,
  # By name alone, so that only static linking needs their development files.
  libraries_private: ['-l:libraft.a', '-luv', '-lrocksdb', '-lxxhash', '-lssl', '-lcrypto'],
)
