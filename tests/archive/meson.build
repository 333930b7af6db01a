# Tests of the release archives. The first test builds them; see run.sh. They do
# not use this build's programs. Each entry has a script and a runner.
on_debian = files('../package/run.sh')
archive_tests = {
  'arm64': ['arm64.sh', isolated],
  'bare': ['bare.sh', [on_debian, 'trixie']],
  'container': ['container.sh', isolated],
  'debian13_data': ['debian13_data.sh', [on_debian, 'trixie']],
  'sources': ['sources.sh', isolated],
}
foreach release : ['bullseye', 'trixie']
  archive_tests += {
    release + '_distributions': ['distributions.sh', [on_debian, release]],
    release + '_life': ['life.sh', [on_debian, release]],
    release + '_setup': ['setup.sh', [on_debian, release]],
    release + '_systemd': ['systemd.sh', [on_debian, 'trixie ' + release]],
  }
endforeach
foreach name, entry : archive_tests
  test(
    'archive_' + name,
    files('run.sh'),
    args: [name == 'arm64' ? 'amd64 arm64' : 'amd64', entry[1], files(entry[0])],
    suite: name == 'arm64' ? 'archive-arm64' : 'archive',
    protocol: 'tap',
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
