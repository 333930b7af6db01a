# Tests of the release archives. The first test builds them; see run.sh. They do
# not use this build's programs. Each entry has the architectures, and a runner.
with_debian_13 = [files('../package/run.sh'), 'trixie']
archive_tests = {
  'arm64': ['amd64 arm64', isolated],
  'bare': ['amd64', with_debian_13],
  'container': ['amd64', isolated],
  'debian13_data': ['amd64', with_debian_13],
  'setup': ['amd64', with_debian_13],
  'systemd': ['amd64', with_debian_13],
}
foreach name, needs : archive_tests
  test(
    'archive_' + name,
    files('run.sh'),
    args: [needs, files(name + '.sh')],
    suite: ['long', 'archive'],
    protocol: 'tap',
    is_parallel: false,
    env: {
      'BUILD': meson.project_build_root(),
      'PACKAGES': meson.project_build_root() / 'packages',
      'RELEASES': integration_env['RELEASES'],
      'TEST_TIMEOUT': '900',
      'TOOLS': integration_env['TOOLS'],
    },
    timeout: 3600,
  )
endforeach
