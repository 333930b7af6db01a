# Whichever test starts first builds everything again, for arm64.
foreach name, arguments : {
  'user': ['user'],
  'system': ['system'],
  'cluster': [files('../../integration/cluster/cluster.sh'), 'quick'],
  'write_forms': [files('../../integration/posix/write_forms.sh'), 'quick'],
}
  test(
    'arm64_' + name,
    files('run.sh'),
    args: [meson.project_build_root() / 'arm64'] + arguments,
    suite: 'arm64',
    protocol: name == 'user' ? 'exitcode' : 'tap',
    is_parallel: name != 'user', # It uses all processors.
    env: {'KERNELS': integration_env['KERNELS'], 'TEST_TIMEOUT': '2400'},
    timeout: 3600,
  )
endforeach
