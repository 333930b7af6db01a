install_data('huffleraft-mirror@.service', install_dir: 'lib/systemd/system')

bin_dir = get_option('prefix') / get_option('bindir')
helper_dir = get_option('prefix') / get_option('libexecdir') / 'huffleraft'
install_data('protect-mountpoint.sh', rename: 'protect-mountpoint', install_dir: helper_dir)
install_data('backup.sh', rename: 'backup', install_dir: helper_dir)
install_data('pause.sh', rename: 'pause', install_dir: helper_dir)

units = {
  '': {
    'label': '',
    'node': 'huffleraft.service',
    'data': 'default',
    'mount': 'kv',
    'options': '--config /etc/huffleraft/huffleraft.conf',
  },
  '@': {
    'label': ' %i',
    'node': 'huffleraft@%i.service',
    'data': '%i',
    'mount': '%i',
    'options': '--config /etc/huffleraft/%i.conf --data-dir /var/lib/huffleraft/%i',
  },
}
paths = {
  'bindir': bin_dir,
  'daemon': bin_dir / 'huffleraft',
  'protect': helper_dir / 'protect-mountpoint',
  'backup': helper_dir / 'backup',
  'pause': helper_dir / 'pause',
}
configure_file(
  input: 'huffleraft-deploy@.service.in',
  output: 'huffleraft-deploy@.service',
  configuration: paths,
  install_dir: 'lib/systemd/system',
)

# Each other unit comes plain and as a template, both made from one file.
foreach unit : ['huffleraft.service', 'huffleraft-backup.service', 'huffleraft-backup.timer']
  foreach suffix, values : units
    configure_file(
      input: unit + '.in',
      output: unit.replace('.', suffix + '.'),
      configuration: values + paths,
      install_dir: 'lib/systemd/system',
    )
  endforeach
endforeach
