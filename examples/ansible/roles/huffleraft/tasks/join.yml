---
- name: Join through a member that has a quorum
  vars:
    huffleraft_inviters: "{{ huffleraft_members | selectattr('value.status.quorum') }}"
    huffleraft_inviter: "{{ huffleraft_inviters | first }}"
  block:
    - name: Check that a member has a quorum
      ansible.builtin.assert:
        that: huffleraft_inviters | length > 0
        fail_msg: >-
          No host has a node with a quorum. A new cluster needs a host that is not a witness, and is
          not created while these hosts have a node or are unreachable:
          {{ huffleraft_hosts | reject('in', huffleraft_blank) | join(', ') }}
        quiet: true

    - name: Get an invitation
      ansible.builtin.command: "{{ huffleraft_ctl }} invite --config {{ huffleraft_config }}"
      delegate_to: "{{ huffleraft_inviter.key }}"
      register: huffleraft_invitation
      no_log: true
      failed_when: false
      changed_when: false

    # --replace removes only a dead member that has this host's address.
    - name: Run huffctl join
      ansible.builtin.command:
        cmd: >-
          {{ huffleraft_ctl }} join {{ huffleraft_option_words }}
          {{ '--witness' if inventory_hostname in huffleraft_witness_hosts else '' }}
          {{ '' if huffleraft_inviter.value.members | map(attribute='online') is all else '--replace' }}
        stdin: "{{ huffleraft_invitation.stdout }}"
      when: huffleraft_invitation.rc == 0
      throttle: 1
      register: huffleraft_join
      no_log: true
      failed_when: false
      changed_when: huffleraft_join.rc == 0

    # no_log would hide these messages, which have no secret.
    - name: Check that the host has joined
      ansible.builtin.assert:
        that: huffleraft_join.rc | default(1) == 0
        fail_msg: "{{ huffleraft_join.stderr | default(huffleraft_invitation.stderr) }}"
        quiet: true
