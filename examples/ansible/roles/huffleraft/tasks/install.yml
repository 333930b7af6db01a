---
- name: Create a directory for the archive
  ansible.builtin.tempfile:
    state: directory
  register: huffleraft_directory

- name: Install from that directory
  block:
    - name: Unpack the archive
      ansible.builtin.unarchive:
        src: "{{ huffleraft_archive_path }}"
        dest: "{{ huffleraft_directory.path }}"
        extra_opts: [--strip-components=1]

    - name: Forget the previous archive
      ansible.builtin.file:
        path: "{{ huffleraft_stamp }}"
        state: absent

    - name: Run install.sh
      ansible.builtin.command:
        argv: [sh, "{{ huffleraft_directory.path }}/install.sh"]
      changed_when: true
  always:
    - name: Remove the directory
      ansible.builtin.file:
        path: "{{ huffleraft_directory.path }}"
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
