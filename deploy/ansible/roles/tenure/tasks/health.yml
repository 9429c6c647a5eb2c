# Waits until the cluster can lose a node, and has no problem but the tolerated ones. Leaves its status in tenure_status.
- name: Check the cluster
  vars:
    status: "{{ tenure_status.stdout | default('{}', true) | from_json }}"
    problems: "{{ status.problems | default([]) | rejectattr('code', 'in', tenure_tolerated_problems) }}"
  block:
    - name: Wait for a healthy cluster
      ansible.builtin.command:
        argv: "{{ tenure_client + ['status'] }}"
      delegate_to: localhost
      register: tenure_status
      until: status.failure_tolerance | default(0, true) > 0 and problems | length == 0
      retries: "{{ tenure_health_timeout_s | int // 2 }}"
      delay: 2
      changed_when: false
      check_mode: false
  rescue:
    - name: Stop the upgrade
      ansible.builtin.fail:
        msg: >-
          The cluster is not healthy, so no further node is restarted:
          {{ problems | map(attribute='what') | join('; ') or status.message | default(tenure_status.stderr, true) or 'it cannot lose a node' }}.
          See tenure --context {{ tenure_cluster }} status, and run this again.
