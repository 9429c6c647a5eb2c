# Writes the set-up folder. Secrets are named by their files, so none passes through Ansible. Check mode skips these commands.
- name: Run tenure setup create
  ansible.builtin.command:
    argv: "{{ tenure_setup + ['create', tenure_folder_path, '--name', tenure_cluster] + nodes + tenure_create_arguments }}"
    chdir: "{{ tenure_directory }}"
  vars:
    nodes: >-
      {%- set arguments = [] -%}
      {%- for name in groups.tenure_nodes -%}
      {%-   set address = hostvars[name].tenure_address | default(hostvars[name].ansible_host) | default(name) -%}
      {%-   set _ = arguments.append('--node=' ~ name ~ '=' ~ address) -%}
      {%- endfor -%}
      {{ arguments }}
  register: tenure_created
  changed_when: tenure_created.rc == 0 and (tenure_created.stdout | from_json).changed

- name: Run tenure setup notify
  ansible.builtin.command:
    argv: "{{ tenure_setup + ['notify', tenure_folder_path] + tenure_receivers.items() | map('join', '=') | list }}"
    chdir: "{{ tenure_directory }}"
  register: tenure_notified
  changed_when: tenure_notified.rc == 0 and (tenure_notified.stdout | from_json).changed
  when: tenure_receivers | length > 0

- name: Run tenure setup account
  ansible.builtin.command:
    argv: "{{ tenure_setup + ['account', tenure_folder_path, item.name] + flags + item.arguments | default([]) }}"
    chdir: "{{ tenure_directory }}"
  vars:
    flags: [--exchange, "{{ item.exchange }}", --key-file, "{{ item.key_file }}", --symbols, "{{ item.symbols | join(',') }}"]
  loop: "{{ tenure_accounts }}"
  loop_control:
    label: "{{ item.name }}"
  register: tenure_account
  changed_when: tenure_account.rc == 0 and (tenure_account.stdout | from_json).changed
