# The commands that need the running nodes. They run on the operator's machine.
- name: Run tenure status
  ansible.builtin.command:
    argv: "{{ tenure_client + ['status'] }}"
  register: tenure_status
  failed_when: false
  changed_when: false
  check_mode: false

- name: Initialise the cluster
  when: "'\"not_initialized\"' in tenure_status.stdout"
  block:
    # Empty nodes beside backups mean that the cluster was lost. A new one would issue its fencing tokens again.
    - name: Look for backups of a lost cluster
      ansible.builtin.command:
        argv: [tenure, --output, json, backup, list, "/var/backups/tenure/{{ tenure_cluster }}"]
      become: true
      register: tenure_backups
      failed_when: false
      changed_when: false
      check_mode: false

    - name: Leave a lost cluster to a restore
      ansible.builtin.fail:
        msg: The nodes are empty, but this machine has backups of {{ tenure_cluster }}. Restore one (docs/backups.md), and run this again.
      when: tenure_backups.rc == 0 and tenure_backups.stdout | from_json | length > 0

    - name: Run tenure init
      ansible.builtin.command:
        argv: "{{ tenure_client + ['init'] }}"
      changed_when: true

- name: Run tenure desk apply
  ansible.builtin.command:
    argv: "{{ tenure_client + ['desk', 'apply', tenure_folder_path ~ '/desk.toml', '--reason', tenure_reason] + tenure_dry_run }}"
  register: tenure_desk
  changed_when: tenure_desk.rc == 0 and (tenure_desk.stdout | from_json).changes | length > 0
  check_mode: false
  when:
    - (tenure_folder_path ~ '/desk.toml') is exists
    - not ansible_check_mode or tenure_status.rc == 0

- name: Run tenure setup bot
  ansible.builtin.command:
    argv: "{{ tenure_setup + ['bot', tenure_folder_path, item.name, '--account', item.account] + rest }}"
    chdir: "{{ tenure_directory }}"
    expand_argument_vars: false
  vars:
    rest: "{{ item.arguments | default([]) + ['--'] + item.command }}"
  loop: "{{ tenure_bots }}"
  loop_control:
    label: "{{ item.name }}"
  register: tenure_bot
  changed_when: tenure_bot.rc == 0 and (tenure_bot.stdout | from_json).changed

- name: Run tenure notify test # noqa: no-handler
  ansible.builtin.command:
    argv: "{{ tenure_client + ['notify', 'test'] }}"
  changed_when: true
  when: tenure_notified is changed
