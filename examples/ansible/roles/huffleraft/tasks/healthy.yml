---
- name: Wait until this node is healthy and all members are online
  ansible.builtin.command: "{{ huffleraft_ctl }} status --json --config {{ huffleraft_config }}"
  register: huffleraft_status
  until:
    - huffleraft_status.rc | default(1) == 0
    - (huffleraft_status.stdout | from_json).health == ['ok']
    - (huffleraft_status.stdout | from_json).members | map(attribute='online') is all
  retries: 15
  delay: 2
  changed_when: false
