# A running bot keeps its process, and with it the old `tenure lease exec`, until its unit restarts.
- name: Upgrade the machines of bots
  ansible.builtin.import_tasks: package.yml
  when: inventory_hostname not in groups.tenure_nodes

- name: Finish the upgrade
  delegate_to: localhost
  run_once: true # noqa: run-once[task]
  vars:
    upgrade: "{{ tenure_upgrade.stdout | from_json }}"
  block:
    - name: Run tenure upgrade status
      ansible.builtin.command:
        argv: "{{ tenure_client + ['upgrade', 'status'] }}"
      register: tenure_upgrade
      changed_when: false
      check_mode: false

    - name: Run tenure upgrade finish
      ansible.builtin.command:
        argv: "{{ tenure_client + ['upgrade', 'finish', '--reason', tenure_reason, '--yes'] }}"
      changed_when: true
      when: upgrade.level < upgrade.newest_level and tenure_finish_upgrade | bool

    - name: Report an unfinished upgrade
      ansible.builtin.debug:
        msg: The cluster keeps feature level {{ upgrade.level }}, so you can go back. To finish, add -e tenure_finish_upgrade=true.
      when: upgrade.level < upgrade.newest_level and not tenure_finish_upgrade | bool
