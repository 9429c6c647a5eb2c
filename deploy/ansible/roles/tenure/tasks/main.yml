# The commands of docs/install.md, in their order. Each of them decides by itself whether anything must change.
- name: Prepare the operator's machine
  delegate_to: localhost
  run_once: true # noqa: run-once[task]
  block:
    - name: Install the package on the operator's machine
      ansible.builtin.import_tasks: package.yml

    - name: Write the set-up folder
      ansible.builtin.import_tasks: folder.yml

    - name: Install the operator's folder
      ansible.builtin.import_tasks: install.yml
      vars:
        tenure_part: operator

- name: Install the package
  ansible.builtin.import_tasks: package.yml

- name: Install the node's folder
  ansible.builtin.import_tasks: install.yml
  vars:
    tenure_part: "{{ inventory_hostname }}"
  when: inventory_hostname in groups.tenure_nodes

- name: Initialise the cluster, and apply the desk
  ansible.builtin.import_tasks: cluster.yml
  delegate_to: localhost
  run_once: true # noqa: run-once[task]
  when: not ansible_check_mode or tenure_folder_path is exists

- name: Install the folders of this machine's bots
  ansible.builtin.include_tasks: install.yml
  vars:
    tenure_part: bots/{{ item }}
  loop: "{{ tenure_bots | selectattr('hosts', 'contains', inventory_hostname) | map(attribute='name') }}"
