# Tests of the Debian packages. The first test builds them; see prepare.sh. They do
# not use this build's programs.
foreach name : ['contents', 'units', 'boot', 'path_unit', 'lock_unit', 'backup', 'join', 'mirror', 'drill', 'upgrade', 'alerts']
  test(
    'package_' + name,
    files('run.sh'),
    args: ['forky', files(name + '.sh')],
    suite: 'packages',
    protocol: 'tap',
    env: {
      'PACKAGES': meson.project_build_root() / 'packages',
      'TEST_TIMEOUT': '900',
      'TOOLS': integration_env['TOOLS'],
    },
    timeout: 2700,
  )
endforeach
