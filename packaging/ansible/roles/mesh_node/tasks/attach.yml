# attach writes its file of options anew, and detach removes it. So a comment there lasts as long as the role's own attachment.
- name: Look for the attachments
  ansible.builtin.command:
    argv: [grep, -rqxF, "--include=*.env", "# ansible: {{ item }}", /etc/mesh]
  loop: "{{ mesh_node_attach }}"
  register: mesh_node_attached
  check_mode: false
  failed_when: false
  changed_when: ansible_check_mode and mesh_node_attached.rc != 0

- name: Attach what is missing
  when: not ansible_check_mode and mesh_node_attached.results | rejectattr('rc', 'equalto', 0) | list | length > 0
  block:
    - name: Attach
      ansible.builtin.script: attach {{ item }}
      loop: "{{ mesh_node_attached.results | rejectattr('rc', 'equalto', 0) | map(attribute='item') }}"
      register: mesh_node_written

    - name: Wait until the workloads of this node are healthy
      ansible.builtin.command: mesh-node workload list --all-namespaces -o json
      register: mesh_node_workloads
      until: >-
        mesh_node_workloads.rc == 0 and mesh_node_workloads.stdout | from_json | selectattr('node', 'equalto', mesh_node_own.node)
        | selectattr('health', 'in', ['starting', 'unhealthy']) | list | length == 0
      retries: "{{ mesh_node_timeout | int // 2 }}"
      delay: 2
      changed_when: false

    - name: Note the attachments
      ansible.builtin.lineinfile:
        path: "{{ item.stdout_lines[-1] }}"
        line: "# ansible: {{ item.item }}"
      loop: "{{ mesh_node_written.results }}"
      loop_control:
        label: "{{ item.item }}"
