---
# A misspelt "check" would deploy unchecked files.
- name: Check the list of deployments
  ansible.builtin.assert:
    that:
      - item.keys() | difference(huffleraft_texts + ['one_at_a_time', 'timeout']) | length == 0
      - huffleraft_texts | select('in', item) | map('extract', item) | reject('none') | reject('string')
        | list | length == 0
      - item.state | default('present', true) in ['present', 'absent']
      - item.directory | default('', true) is match('/')
      - item.source | default('', true) is match('/') or item.state | default('') == 'absent'
      - item.one_at_a_time | default(false, true) | lower in ['true', 'false', 'yes', 'no', 'on', 'off', '1', '0']
      - huffleraft_timeout | length > 0
    fail_msg: >-
      A deployment has an absolute source and directory. It may have check, service and reload as text,
      one_at_a_time as true or false, a timeout such as 90s or 2m, and state.
    quiet: true
  vars:
    huffleraft_texts: [source, directory, check, service, reload, state]
  loop: "{{ huffleraft_entries }}"

# Repeating huffctl deploy add would reset local edits. A file of 0.8.0 has no service
# and no options, and keeps its timeout unless the list has one.
- name: Compare the deployments with the list
  ansible.builtin.shell: |
    directory=$(realpath -m {{ huffleraft_entry.directory }})
    if ! file=$(grep -slxF "DEPLOY_DIR=\"$directory\"" /etc/huffleraft-deploy/*.conf); then
      echo absent
    elif . "$file" &&
      [ "$DEPLOY_SOURCE" = "$(realpath -m {{ huffleraft_entry.source }})" ] &&
      [ "$DEPLOY_CHECK" = {{ huffleraft_entry.check }} ] &&
      [ "$DEPLOY_RELOAD" = {{ huffleraft_entry.reload }} ] &&
      [ "${DEPLOY_SERVICE-}" = {{ huffleraft_entry.service }} ] &&
      [ "${DEPLOY_OPTIONS-}" = "{{ huffleraft_entry.options }}" ] &&
      { [ "$DEPLOY_TIMEOUT" = {{ huffleraft_entry.timeout }} ] ||
        [ -z "${DEPLOY_SERVICE+new}{{ item.timeout | default('', true) }}" ]; } &&
      systemctl is-enabled --quiet "huffleraft-deploy@$(basename "$file" .conf).service"; then
      echo present
    else
      echo different
    fi
  loop: "{{ huffleraft_entries }}"
  register: huffleraft_deployed
  changed_when: huffleraft_deployed.stdout != huffleraft_entry.state
  check_mode: false

# The module command would expand the variables in a check.
- name: Add, change or remove deployments  # noqa: command-instead-of-shell
  ansible.builtin.shell: >-
    {{ huffleraft_ctl }} deploy
    {% if huffleraft_entry.state == 'absent' %}
    remove {{ huffleraft_entry.directory }}
    {% else %}
    add --yes {{ huffleraft_entry.source }} {{ huffleraft_entry.directory }}
    --check={{ huffleraft_entry.check }} --reload={{ huffleraft_entry.reload }}
    --timeout={{ huffleraft_entry.timeout }} {{ huffleraft_entry.options }}
    {{ '--service=' ~ huffleraft_entry.service if item.service | default('') else '' }}
    {% endif %}
  loop: "{{ huffleraft_deployed.results | select('changed') | map(attribute='item') }}"
  changed_when: true

- name: Check that all deployments are up to date
  ansible.builtin.command: "{{ huffleraft_ctl }} deploy status"
  changed_when: false
