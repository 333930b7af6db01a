# Tests of the Ansible role. They install the release archive, which the first test
# builds. Each entry has a script and its arguments.
ansible_tests = {'lint': [files('lint.sh')], 'nginx': [files('nginx.sh')]}
foreach scenario : ['form', 'reinstall', 'upgrade', 'rotate']
  ansible_tests += {scenario: [files('role.sh'), scenario]}
endforeach
foreach name, command : ansible_tests
  test(
    'ansible_' + name,
    files('../archive/run.sh'),
    args: ['amd64', files('run.sh'), command],
    suite: 'ansible',
    protocol: 'tap',
    env: {
      'BUILD': meson.project_build_root(),
      'TEST_TIMEOUT': '1800',
      'TOOLS': integration_env['TOOLS'],
    },
    is_parallel: name != 'nginx', # It bounds the time of a boot.
    timeout: 4500,
  )
endforeach
