# Upgrades a cluster to the inventory's package, one node at a time. An interrupted run continues where it stopped.
- name: Prepare the upgrade
  hosts: tenure_nodes
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Check the cluster, and upgrade the operator's machine
      ansible.builtin.import_role:
        name: tenure
        tasks_from: upgrade_begin

# Each node is asked about when its turn comes, because leadership can move during the upgrade.
- name: Upgrade the followers
  hosts: tenure_nodes
  gather_facts: false
  any_errors_fatal: true
  serial: 1
  tasks:
    - name: Upgrade the node unless it leads
      ansible.builtin.import_role:
        name: tenure
        tasks_from: upgrade_node
      vars:
        tenure_skip_leader: true

- name: Upgrade the leader
  hosts: tenure_nodes
  gather_facts: false
  any_errors_fatal: true
  serial: 1
  tasks:
    - name: Upgrade the node that is left
      ansible.builtin.import_role:
        name: tenure
        tasks_from: upgrade_node
      vars:
        tenure_skip_leader: false
      when: tenure_is_upgraded is not defined

- name: End the upgrade
  hosts: tenure_nodes:tenure_bot_machines
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Upgrade the machines of bots, and raise the feature level if asked
      ansible.builtin.import_role:
        name: tenure
        tasks_from: upgrade_end
