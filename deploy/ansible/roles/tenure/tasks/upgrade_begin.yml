- name: Prepare the upgrade
  run_once: true # noqa: run-once[task]
  block:
    - name: Check the cluster
      ansible.builtin.import_tasks: health.yml

    # The order of the upgrade depends on these names.
    - name: Compare the inventory with the members
      ansible.builtin.assert:
        that: groups.tenure_nodes | sort == members | sort
        fail_msg: The group tenure_nodes must list the members of the cluster by their names, {{ members | join(', ') }}.
        quiet: true
      vars:
        members: "{{ (tenure_status.stdout | from_json).nodes | selectattr('member') | map(attribute='name') }}"

- name: Check that Ansible reaches every node
  ansible.builtin.ping:

# On the way back this machine keeps the newer program, which knows both versions.
- name: Upgrade the operator's machine
  delegate_to: localhost
  run_once: true # noqa: run-once[task]
  block:
    - name: Find out whether the package is newer
      ansible.builtin.shell: >-
        dpkg --compare-versions "$(dpkg-deb --field {{ tenure_package_path | quote }} Version)"
        gt "$(dpkg-query --show --showformat='${Version}' tenure)"
      register: tenure_is_newer
      failed_when: tenure_is_newer.stderr != ''
      changed_when: false
      check_mode: false

    - name: Install the package
      ansible.builtin.import_tasks: package.yml
      vars:
        tenure_is_upgrade: true
      when: tenure_is_newer.rc == 0
