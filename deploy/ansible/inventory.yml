# Example inventory. Copy it beside the package and your key files: relative paths begin at the inventory's directory.
# roles/tenure/defaults/main.yml explains the variables.
all:
  vars:
    ansible_user: root
    ansible_pipelining: true
    ansible_python_interpreter: /usr/bin/python3
    tenure_package: tenure_0.7.0_amd64.deb
    tenure_cluster: desk
    tenure_receivers:
      slack: slack.url
    tenure_accounts:
      - name: main
        exchange: binance-testnet
        key_file: binance.key
        symbols: [BTCUSDT, ETHUSDT]
    tenure_bots:
      - name: grid
        account: main
        command: [/usr/bin/python3, /opt/grid.py]
        hosts: [node1, node2]

tenure_nodes:
  hosts:
    node1:
      ansible_host: 10.0.0.1
    node2:
      ansible_host: 10.0.0.2
    node3:
      ansible_host: 10.0.0.3

# Machines that run bots and no node.
tenure_bot_machines:
  hosts: {}
