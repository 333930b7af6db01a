---
# A misspelt "check" would deploy unchecked files.
- name: Check the list of deployments
  ansible.builtin.assert:
    that:
      - item.keys() | difference(['source', 'directory', 'check', 'reload', 'state']) | length == 0
      - item.state | default('present') in ['present', 'absent']
      - item.directory | default('') is match('/')
      - item.source | default('') is match('/') or item.state | default('') == 'absent'
    fail_msg: A deployment has an absolute source and directory, and may have check, reload and state.
    quiet: true
  loop: "{{ huffleraft_deployments }}"

# Repeating huffctl deploy add would reset local edits.
- name: Compare the deployments with the list
  ansible.builtin.shell: |
    directory=$(realpath -m {{ item.directory | quote }})
    if ! file=$(grep -slxF "DEPLOY_DIR=\"$directory\"" /etc/huffleraft-deploy/*.conf); then
      echo absent
    elif . "$file" &&
      [ "$DEPLOY_SOURCE" = "$(realpath -m {{ item.source | default('/') | quote }})" ] &&
      [ "$DEPLOY_CHECK" = {{ item.check | default('') | quote }} ] &&
      [ "$DEPLOY_RELOAD" = {{ item.reload | default('') | quote }} ] &&
      systemctl is-enabled --quiet "huffleraft-deploy@$(basename "$file" .conf).service"; then
      echo present
    else
      echo different
    fi
  loop: "{{ huffleraft_deployments }}"
  register: huffleraft_deployed
  changed_when: huffleraft_deployed.stdout != item.state | default('present')
  check_mode: false

# The module command would expand the variables in a check.
- name: Add, change or remove deployments  # noqa: command-instead-of-shell
  ansible.builtin.shell: >-
    {{ huffleraft_ctl }} deploy
    {% if item.state | default('present') == 'absent' %}
    remove {{ item.directory | quote }}
    {% else %}
    add --yes {{ item.source | quote }} {{ item.directory | quote }}
    --check={{ item.check | default('') | quote }} --reload={{ item.reload | default('') | quote }}
    {% endif %}
  loop: "{{ huffleraft_deployed.results | select('changed') | map(attribute='item') }}"
  changed_when: true

- name: Check that all deployments are up to date
  ansible.builtin.command: "{{ huffleraft_ctl }} deploy status"
  changed_when: false
