# Static checks of the sources, and tests of the test scripts.
foreach name : [
  'compilers',
  'counts',
  'empty',
  'includes',
  'install',
  'manuals',
  'markdown',
  'mirrors',
  'python',
  'spelling',
  'toolchains',
  'types',
  'words',
]
  test(name, files(name + '.sh'), suite: 'lint', timeout: 900)
endforeach

test(
  'links',
  files('links.sh'),
  args: [huffctl, huffleraft],
  suite: 'lint',
  timeout: 900,
)

if get_option('optimization') != '0' and sanitizer == 'none'
  test('hardening', files('hardening.sh'), args: [huffctl, huffleraft, huffleraft_shared], suite: 'lint')
endif

test(
  'runs',
  files('runs.sh'),
  args: meson.project_build_root(),
  suite: 'lint',
  priority: 1, # It is slow, and would run alone at the end.
  timeout: 900,
)

# On all sources these lints and clang-tidy are slow, so they have a suite of their own.
foreach name : ['format', 'headers', 'shell']
  test(name + '_new', files(name + '.sh'), args: 'new', suite: 'lint', timeout: 900)
  test(name, files(name + '.sh'), suite: 'tidy', timeout: 1200)
endforeach

test(
  'tidy_new',
  files('tidy.sh'),
  args: [meson.project_build_root(), 'new'],
  suite: 'lint',
  timeout: 3600,
)

test(
  'tidy',
  files('tidy.sh'),
  args: meson.project_build_root(),
  suite: 'tidy',
  timeout: 3600,
)

# Meson has run this program when configuring. As a target, it is also linted.
test(
  'libraft_release',
  executable('raft_probe', '../../cluster/raft/probe.c', dependencies: raft_dep),
  suite: 'lint',
)
