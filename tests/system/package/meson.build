# Tests of the Debian packages. The first test of a release builds them; see
# prepare.sh. They do not use this build's programs.
foreach release : ['bookworm', 'trixie']
  foreach name : ['contents', 'units', 'boot', 'path_unit', 'lock_unit', 'backup', 'join', 'mirror', 'drill', 'upgrade', 'alerts']
    test(
      release + '_' + name,
      files('run.sh'),
      args: [release, files(name + '.sh')],
      suite: 'package-' + release,
      protocol: 'tap',
      env: {
        'PACKAGES': meson.project_build_root() / 'packages',
        'TEST_TIMEOUT': '900',
        'TOOLS': integration_env['TOOLS'],
      },
      timeout: 2700,
    )
  endforeach
endforeach
