# The steps of docs/upgrading.md for one node.
- name: Check the cluster
  ansible.builtin.import_tasks: health.yml

- name: Find the leader
  ansible.builtin.set_fact:
    tenure_leaders: "{{ (tenure_status.stdout | from_json).nodes | selectattr('role', 'eq', 'leader') | map(attribute='name') }}"

- name: Upgrade the node
  when: not (tenure_skip_leader and inventory_hostname in tenure_leaders)
  block:
    - name: Install the package
      ansible.builtin.import_tasks: package.yml
      vars:
        tenure_is_upgrade: true

    # This also finds a node whose package an interrupted run has installed.
    - name: Find out whether the node runs the installed program
      ansible.builtin.shell: test "/proc/$(systemctl show --property=MainPID --value tenure.service)/exe" -ef /usr/bin/tenure
      become: true
      register: tenure_is_current
      failed_when: false
      changed_when: false
      check_mode: false

    - name: Restart the node
      when: tenure_is_current.rc != 0 or tenure_restart | bool
      block:
        - name: Check the config file with the new program
          ansible.builtin.command: tenure node check /etc/tenure/node.toml
          become: true
          changed_when: false

        - name: Run systemctl restart
          ansible.builtin.systemd_service:
            name: tenure.service
            state: restarted
          become: true

        - name: Check the cluster again
          ansible.builtin.import_tasks: health.yml

    - name: Remember that the node is upgraded
      ansible.builtin.set_fact:
        tenure_is_upgraded: true
