# What can be said of the sources without running them.
foreach name : [
  'counts',
  'empty',
  'format',
  'headers',
  'includes',
  'manuals',
  'python',
  'runs',
  'shell',
  'spelling',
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

test(
  'tidy_new',
  files('tidy.sh'),
  args: [meson.project_build_root(), 'new'],
  suite: 'lint',
  timeout: 1200,
)

# Of all sources it is slow, and so in a suite of its own: meson test --suite tidy.
test(
  'tidy',
  files('tidy.sh'),
  args: meson.project_build_root(),
  suite: 'tidy',
  timeout: 1200,
)
