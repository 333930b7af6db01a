---
# Its standard output is the invitation, which holds the token.
- name: Run huffctl init on the first host that is not a witness
  ansible.builtin.command: "{{ huffleraft_ctl }} init {{ huffleraft_option_words }}"
  when: inventory_hostname == ansible_play_batch | reject('in', huffleraft_witness_hosts) | first | default('')
  register: huffleraft_init
  no_log: true
  failed_when: false
  changed_when: huffleraft_init.rc == 0
  any_errors_fatal: true

# no_log would hide these messages, which have no secret.
- name: Check that the cluster was created
  ansible.builtin.assert:
    that: huffleraft_init is skipped or huffleraft_init.rc | default(1) == 0
    fail_msg: "{{ huffleraft_init.stderr | default(huffleraft_init.msg | default(''), true) }}"
    quiet: true
  any_errors_fatal: true

- name: Look for the new cluster
  ansible.builtin.import_tasks: survey.yml
