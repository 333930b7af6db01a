# The examples for the library, the bash completion, and the tests of all examples.
five_nodes = executable(
  'five_nodes',
  'five_nodes.c',
  dependencies: huffleraft_dep,
)

foreach command : ['huffctl', 'huffleraft']
  install_data(
    'completion.bash',
    rename: command,
    install_dir: get_option('datadir') / 'bash-completion' / 'completions',
  )
endforeach

if not cmocka_dep.found()
  subdir_done()
endif

test(
  'five_nodes',
  isolated,
  args: files('../tests/integration/admin/five_nodes.sh'),
  suite: ['shell', 'core'],
  protocol: 'tap',
  depends: five_nodes,
  env: integration_env + {'FIVE_NODES': five_nodes.full_path()},
  timeout: integration_timeout,
)

# embed.sh builds these against the installed library. The lints need them here.
static_library(
  'compat',
  files('../tests/compat/finish_upgrade.c', '../tests/compat/old_program.c'),
  files('../tests/tools/library_follow.c', '../tests/tools/library_unload.c'),
  c_args: '-DRELEASE_HEADER="huffleraft_0.18.0.h"',
  include_directories: root,
)

embed_compiler = cc.cmd_array()
if sanitizer != 'none'
  embed_compiler += '-fsanitize=' + get_option('b_sanitize')
elif get_option('b_coverage')
  embed_compiler += '--coverage'
endif

test(
  'embed',
  isolated,
  args: files('../tests/integration/admin/embed.sh'),
  suite: ['shell', 'extra'],
  protocol: 'tap',
  depends: [huffctl, huffleraft, huffleraft_shared, huffleraft_static, five_nodes],
  env: integration_env + {
    'BUILD': meson.project_build_root(),
    'CC': ' '.join(embed_compiler),
  },
  timeout: integration_timeout,
)

foreach name : ['by_hand', 'ci_scripts', 'quickstart']
  test(
    name,
    isolated,
    args: files('../tests/integration/admin' / name + '.sh'),
    suite: ['shell', 'extra'],
    protocol: 'tap',
    depends: [huffctl, huffleraft, five_nodes],
    env: integration_env + {'FIVE_NODES': five_nodes.full_path()},
    timeout: integration_timeout,
  )
endforeach
