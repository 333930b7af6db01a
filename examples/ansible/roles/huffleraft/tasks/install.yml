---
# A block with "always" could clean up, but its failure would not stop an upgrade.
- name: Create an empty directory for the archive
  ansible.builtin.file:
    path: "{{ huffleraft_unpacked }}"
    state: "{{ item }}"
    mode: "0700"
  loop: [absent, directory]

- name: Unpack the archive
  ansible.builtin.unarchive:
    src: "{{ huffleraft_archive_path }}"
    dest: "{{ huffleraft_unpacked }}"
    extra_opts: [--strip-components=1]

- name: Forget the previous archive
  ansible.builtin.file:
    path: "{{ huffleraft_stamp }}"
    state: absent

- name: Run install.sh
  ansible.builtin.command: sh {{ huffleraft_unpacked }}/install.sh
  changed_when: true

- name: Remove the unpacked archive
  ansible.builtin.file:
    path: "{{ huffleraft_unpacked }}"
    state: absent

# A node that is not active may still be starting, with the old program.
- name: Reload a running node, and stop any other
  ansible.builtin.systemd:
    name: huffleraft
    state: "{{ 'reloaded' if 'active' in huffleraft_host.stdout_lines else 'stopped' }}"
  when: "'configured' in huffleraft_host.stdout_lines"

- name: Record the archive
  ansible.builtin.copy:
    content: "{{ huffleraft_file.stat.checksum }}\n"
    dest: "{{ huffleraft_stamp }}"
    mode: "0644"
