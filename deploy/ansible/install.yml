# Installs a cluster with its accounts and bots, or brings one up to date with the inventory. It restarts no node.
- name: Install Tenure
  hosts: tenure_nodes:tenure_bot_machines
  gather_facts: false
  any_errors_fatal: true
  roles:
    - tenure
