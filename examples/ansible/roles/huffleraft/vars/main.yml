---
# RHEL's sudo does not search this directory.
huffleraft_ctl: /usr/local/bin/huffctl
huffleraft_config: /etc/huffleraft/huffleraft.conf
huffleraft_unpacked: /var/cache/huffleraft-archive
# Has the checksum of the archive, once that is installed and in use.
huffleraft_stamp: /etc/huffleraft/archive.sha256

huffleraft_hosts: "{{ groups[huffleraft_group] | default([]) }}"
huffleraft_archive_path: "{{ lookup('ansible.builtin.first_found', huffleraft_archive) }}"

# A list may be empty or a single value. From "-e NAME=[...]" or an INI file, it comes as text.
huffleraft_given_options: >-
  {{ huffleraft_options | from_yaml if huffleraft_options is string and huffleraft_options is match('\[')
     else huffleraft_options or [] }}
huffleraft_option_words: >-
  {{ huffleraft_given_options | regex_replace('\n', ' ') if huffleraft_given_options is string
     else huffleraft_given_options | map('quote') | join(' ') }}
huffleraft_unquoted_options: >-
  {{ huffleraft_option_words | regex_replace('"[^"]*"|\x27[^\x27]*\x27', 'quoted') }}
huffleraft_witness_hosts: >-
  {{ [huffleraft_witnesses or []] | flatten | join(' ') | regex_findall('[^][\s,"\x27]+') }}
huffleraft_entries: >-
  {{ [(huffleraft_deployments | from_yaml if huffleraft_deployments is string else huffleraft_deployments) or []]
     | flatten }}

# The deployment in "item", as words for the shell. A folded value ends with a newline.
huffleraft_entry:
  state: "{{ item.state | default('present', true) }}"
  source: "{{ (item.source | default('/', true)).rstrip('\n') | quote }}"
  directory: "{{ item.directory.rstrip('\n') | quote }}"
  check: "{{ (item.check | default('', true)).rstrip('\n') | quote }}"
  reload: "{{ (item.reload | default('', true)).rstrip('\n') | quote }}"
  service: "{{ item.service | default('', true) | trim | quote }}"
  options: "{{ '--one-at-a-time' if item.one_at_a_time | default(false, true) | bool else '' }}"
  timeout: >-
    {{ (huffleraft_timeout[0] | float * {'ms': 1, '': 1000, 's': 1000, 'm': 60000, 'h': 3600000}[huffleraft_timeout[1]])
       | round | int }}ms
huffleraft_timeout: >-
  {{ (60 if item.timeout | default(none) is none else item.timeout) | string
     | regex_findall('^([0-9]*[.]?[0-9]+) ?(ms|s|m|h|)$') | first | default([]) | list }}

# The results of survey.yml. An unreachable host is neither blank nor a member.
huffleraft_blank: "{{ huffleraft_answers | selectattr('stdout', '==', 'blank') | map(attribute='item') }}"
huffleraft_running: "{{ huffleraft_answers | selectattr('stdout', 'match', '{') }}"
huffleraft_reports: >-
  {{ dict(huffleraft_running | map(attribute='item')
          | zip(huffleraft_running | map(attribute='stdout') | map('from_json'))) | dict2items }}
huffleraft_members: "{{ huffleraft_reports | rejectattr('value.status.role', '==', 'none') }}"
