# Installs tenure_package unless the machine has that version. The package never starts or restarts a node.
- name: Read the version of the package
  ansible.builtin.command:
    argv: [dpkg-deb, --field, "{{ tenure_package_path }}", Version]
  delegate_to: localhost
  register: tenure_wanted
  changed_when: false
  check_mode: false

- name: Read the installed version
  ansible.builtin.command:
    argv: [dpkg-query, --show, "--showformat=${db:Status-Status} ${Version}", tenure]
    expand_argument_vars: false
  register: tenure_installed
  failed_when: tenure_installed.rc not in [0, 1]
  changed_when: false
  check_mode: false

- name: Install the package
  when: tenure_installed.stdout != 'installed ' ~ tenure_wanted.stdout
  become: true
  vars:
    tenure_package_copy: /var/cache/apt/archives/{{ tenure_package | basename }}
  block:
    # After a crash the node would start with the new program, outside the order and the checks of an upgrade.
    - name: Look for a running node
      ansible.builtin.command: systemctl is-active tenure.service # noqa: command-instead-of-module
      register: tenure_unit
      failed_when: false
      changed_when: false
      check_mode: false

    - name: Leave a running node to upgrade.yml
      ansible.builtin.fail:
        msg: A node runs here with another package than {{ tenure_wanted.stdout }}. Correct tenure_package, or run upgrade.yml.
      when: tenure_unit.rc == 0 and not tenure_is_upgrade | default(false)

    - name: Copy the package
      ansible.builtin.copy:
        src: "{{ tenure_package_path }}"
        dest: "{{ tenure_package_copy }}"
        mode: "0644"

    # The module apt would need python3-apt on each machine.
    - name: Run apt-get
      ansible.builtin.command: # noqa: command-instead-of-module
        argv: [apt-get, install, --yes, --allow-downgrades, --option, DPkg::Lock::Timeout=120, "{{ tenure_package_copy }}"]
      environment:
        DEBIAN_FRONTEND: noninteractive
      changed_when: true
