---
# ansible-playbook -i inventory.ini site.yml -e huffleraft_archive=FILE
# The guide operate/ansible.md describes the role.
- name: Set up a huffleraft cluster
  hosts: huffleraft
  become: true
  gather_facts: false
  roles:
    - huffleraft
