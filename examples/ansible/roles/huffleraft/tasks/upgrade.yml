---
- name: Upgrade this node, or leave the remaining ones alone
  # On the include, this condition would make the order depend on timing.
  when: inventory_hostname == huffleraft_turn
  any_errors_fatal: true
  block:
    - name: Check the cluster before the reload
      ansible.builtin.import_tasks: healthy.yml

    - name: Install and reload
      ansible.builtin.import_tasks: install.yml

    - name: Check the cluster after the reload
      ansible.builtin.import_tasks: healthy.yml
