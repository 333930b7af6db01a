---
# Its standard output is the invitation, which holds the token.
- name: Run huffctl init on the first host that is not a witness
  ansible.builtin.shell: "{{ huffleraft_ctl }} init {{ huffleraft_option_words }} >/dev/null"
  when: inventory_hostname == ansible_play_batch | reject('in', huffleraft_witness_hosts) | first | default('')
  any_errors_fatal: true
  changed_when: true

- name: Look for the new cluster
  ansible.builtin.import_tasks: survey.yml
