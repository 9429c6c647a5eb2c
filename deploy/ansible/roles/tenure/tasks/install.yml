# Runs `tenure setup install` with the sub-folder tenure_part. Its copy is in memory, for root only, and is removed in any case.
- name: Install {{ tenure_part }}
  # In check mode the earlier tasks have neither installed the program nor written the folder.
  when: not ansible_check_mode or (source is exists and tenure_installed.stdout.startswith('installed'))
  become: true
  check_mode: false
  vars:
    source: "{{ [tenure_folder_path, tenure_part] | path_join }}"
  block:
    - name: Create a temporary directory
      ansible.builtin.tempfile:
        path: /run
        prefix: tenure-setup.
        state: directory
      register: tenure_copy
      changed_when: false

    - name: Copy the folder
      ansible.builtin.copy:
        src: "{{ source }}/"
        dest: "{{ tenure_copy.path }}"
        mode: "0600"
        directory_mode: "0700"
      changed_when: false
      diff: false
      no_log: true

    - name: Run tenure setup install
      ansible.builtin.command:
        argv: "{{ tenure_setup + ['install', tenure_copy.path] + tenure_dry_run }}"
      register: tenure_result
      changed_when: tenure_result.rc == 0 and (tenure_result.stdout | from_json).changed

    - name: Report a change that needs a restart
      ansible.builtin.debug:
        msg: "{{ (tenure_result.stdout | from_json).notes }}"
      when: (tenure_result.stdout | from_json).restart_needed
  always:
    - name: Remove the temporary directory
      ansible.builtin.file:
        path: "{{ tenure_copy.path }}"
        state: absent
      changed_when: false
      when: tenure_copy.path is defined
