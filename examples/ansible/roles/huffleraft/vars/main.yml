---
# RHEL's sudo does not search this directory.
huffleraft_ctl: /usr/local/bin/huffctl
huffleraft_config: /etc/huffleraft/huffleraft.conf
huffleraft_unpacked: /var/cache/huffleraft-archive
# Has the checksum of the archive, once that is installed and in use.
huffleraft_stamp: /etc/huffleraft/archive.sha256

huffleraft_hosts: "{{ groups[huffleraft_group] | default([]) }}"
huffleraft_archive_path: "{{ lookup('ansible.builtin.first_found', huffleraft_archive) }}"

# The results of survey.yml. An unreachable host is neither blank nor a member.
huffleraft_blank: "{{ huffleraft_answers | selectattr('stdout', '==', 'blank') | map(attribute='item') }}"
huffleraft_running: "{{ huffleraft_answers | selectattr('stdout', 'match', '{') }}"
huffleraft_reports: >-
  {{ dict(huffleraft_running | map(attribute='item')
          | zip(huffleraft_running | map(attribute='stdout') | map('from_json'))) | dict2items }}
huffleraft_members: "{{ huffleraft_reports | rejectattr('value.status.role', '==', 'none') }}"
