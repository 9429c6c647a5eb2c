# Directory on the operator's machine, which runs Ansible. Relative paths begin there.
tenure_directory: "{{ inventory_dir }}"

# Required: the Debian package.
tenure_package: ""

# Name of the cluster and of its context.
tenure_cluster: desk

# The set-up folder. It holds the CA's key and the admin's access token.
tenure_folder: "{{ tenure_cluster }}"

# More arguments for `tenure setup create`, such as [--profile, robust]. A node's address is its tenure_address, else its ansible_host.
tenure_create_arguments: []

# Receivers of notifications: for each kind, the file with its URL.
tenure_receivers: {}

# Accounts, each with name, exchange, key_file and symbols. An optional list, arguments, goes to `tenure setup account`.
tenure_accounts: []

# Bots, each with name, account, command and hosts. An optional list, arguments, goes to `tenure setup bot`.
tenure_bots: []

# Reason for changes of the desk, kept in the audit history.
tenure_reason: applied by Ansible

# Problems of `tenure status` that do not stop an upgrade.
tenure_tolerated_problems:
  - versions_differ
  - upgrade_unfinished
  - restart_needed
  - kill_switch_engaged
  - mode_restricted
  - node_crash_loop
  - exchange_flapping
  - disk_filling
  - member_address_differs
  - backup_stale
  - backup_at_risk
  - drill_overdue
  - drill_failed
  - permissions_off
  - alerts_off
  - secret_readable
  - key_withdraws
  - election_endless
  - token_expiring

# Time for the cluster to become healthy, before and after the restart of a node.
tenure_health_timeout_s: 120

# Whether upgrade.yml also restarts nodes that already run the package, for settings that a reload does not apply.
tenure_restart: false

# Whether upgrade.yml raises the feature level at its end. That cannot be undone.
tenure_finish_upgrade: false
