---
# No node drops the old token before all accept the new one.
- name: Rotate the token on all members, or stop on all
  any_errors_fatal: true
  block:
    - name: Check the cluster before the rotation
      ansible.builtin.import_tasks: healthy.yml

    - name: Check that no member would be locked out
      ansible.builtin.assert:
        that: (huffleraft_status.stdout | from_json).members | length == ansible_play_batch | length
        fail_msg: A rotation needs all members in one play, without --limit or serial.
        quiet: true

    - name: Check that the node uses the usual token files
      ansible.builtin.command: grep -Ex '{{ item }}' {{ huffleraft_config }}
      loop:
        - cluster-token-file *= */etc/huffleraft/token
        - accepted-token-file *= */etc/huffleraft/token.next
      changed_when: false

    - name: Read the unit's options and variables
      ansible.builtin.shell: |
        set -e
        systemctl show --property ExecStart,Environment huffleraft
        for file in $(systemctl show --value --property EnvironmentFiles huffleraft); do
          grep -s '^ *HUFFLERAFT_.*TOKEN_FILE' "$file" || true
        done
      register: huffleraft_unit
      changed_when: false

    # The unit overrides the configuration, so the node would keep its old token.
    - name: Check that the unit names no other token file
      ansible.builtin.assert:
        that: >-
          huffleraft_unit.stdout | regex_findall('(?i)token.file[= "\x27]+([^\s"\x27]+)')
          is subset(['/etc/huffleraft/token', '/etc/huffleraft/token.next'])
        fail_msg: The unit names another token file, such as a systemd credential. Rotate the token by hand.
        quiet: true

    # After an interrupted rotation, some nodes may have no other token than this.
    - name: Look for a pending token
      ansible.builtin.command: cat /etc/huffleraft/token.next
      register: huffleraft_pending
      no_log: true
      failed_when: false
      changed_when: false

    - name: Choose the pending token, or a random one
      ansible.builtin.set_fact:
        huffleraft_token: >-
          {{ ansible_play_batch | map('extract', hostvars, ['huffleraft_pending', 'stdout']) | select | first
             | default(lookup('ansible.builtin.password', '/dev/null', length=43, chars=['ascii_letters', 'digits'])) }}
      run_once: true
      no_log: true

    - name: Copy the new token
      ansible.builtin.copy:
        content: "{{ huffleraft_token }}\n"
        dest: /etc/huffleraft/token.next
        mode: "0600"
      no_log: true
      diff: false

    # touch makes the node load a file that was already there.
    - name: Accept the new token, and then drop the old one
      ansible.builtin.include_tasks: token.yml
      loop:
        - touch token.next
        - mv token.next token

    - name: Check the cluster after the rotation
      ansible.builtin.import_tasks: healthy.yml
