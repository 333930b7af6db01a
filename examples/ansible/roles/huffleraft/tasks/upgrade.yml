---
- name: Upgrade this node, or leave the remaining ones alone
  any_errors_fatal: true
  block:
    - name: Check the cluster before the reload
      ansible.builtin.import_tasks: healthy.yml

    - name: Install and reload
      ansible.builtin.import_tasks: install.yml

    - name: Check the cluster after the reload
      ansible.builtin.import_tasks: healthy.yml
