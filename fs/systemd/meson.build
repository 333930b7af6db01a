# The plain unit and the template, both made from one file.
helper_dir = get_option('prefix') / get_option('libexecdir') / 'huffleraft'
install_data('protect-mountpoint.sh', rename: 'protect-mountpoint', install_dir: helper_dir)

units = {
  'huffleraft.service': {
    'label': '',
    'data': 'default',
    'mount': 'kv',
    'options': '--config /etc/huffleraft/huffleraft.conf',
  },
  'huffleraft@.service': {
    'label': ' %i',
    'data': '%i',
    'mount': '%i',
    'options': '--config /etc/huffleraft/%i.conf --data-dir /var/lib/huffleraft/%i',
  },
}
foreach name, values : units
  configure_file(
    input: 'huffleraft.service.in',
    output: name,
    configuration: values + {
      'daemon': get_option('prefix') / get_option('bindir') / 'huffleraft',
      'protect': helper_dir / 'protect-mountpoint',
    },
    install_dir: 'lib/systemd/system',
  )
endforeach
