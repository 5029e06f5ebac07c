- name: Install, join and upgrade the hosts of a mesh
  hosts: mesh
  become: true
  # A host that fails ends the run. One that cannot be reached fails it after all others are done.
  serial: 1
  gather_facts: false
  roles:
    - {role: mesh_node, mesh_node_attach: [], mesh_node_report_unreached: false}

# Other nodes try the ports of a unit when it is attached, so all hosts join first.
- name: Attach applications
  hosts: mesh_node_serving
  become: true
  serial: 1
  gather_facts: false
  tasks:
    - name: Attach them
      ansible.builtin.include_role: {name: mesh_node, tasks_from: attach}

- name: Report the hosts that were left out
  hosts: mesh
  gather_facts: false
  tasks:
    - name: Report them
      ansible.builtin.include_role: {name: mesh_node, tasks_from: unreached}
      when: mesh_node_report_unreached | default(true) | bool
