---
# Delegation also reaches the hosts that --limit excludes, or that have failed.
- name: Ask each host of the group for its node
  ansible.builtin.shell: |
    if [ -e {{ huffleraft_config }} ] || [ -e /var/lib/huffleraft/default/identity ]; then
      {{ huffleraft_ctl }} status --json --config {{ huffleraft_config }}
    else
      echo blank
    fi
  delegate_to: "{{ item }}"
  loop: "{{ huffleraft_hosts }}"
  # With run_once, an unreachable host would end the play for all.
  when: inventory_hostname == ansible_play_batch[0]
  register: huffleraft_survey
  ignore_unreachable: true
  failed_when: false
  changed_when: false

- name: Keep the answers of the reachable hosts
  ansible.builtin.set_fact:
    huffleraft_answers: "{{ huffleraft_survey.results | selectattr('stdout', 'defined') }}"
  run_once: true

- name: Check that the members belong to one cluster
  ansible.builtin.assert:
    that: huffleraft_members | map(attribute='value.status.cluster') | unique | length <= 1
    fail_msg: The group has several clusters. Run huffctl leave on the hosts of the wrong one.
    quiet: true
  run_once: true
