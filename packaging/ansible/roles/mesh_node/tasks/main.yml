# With `serial: 1`, Ansible itself would end the run at the first host that it cannot reach.
- name: Reach the host
  ansible.builtin.setup:
    gather_subset: [min, network]
  ignore_unreachable: true
  register: mesh_node_contact

- name: Set the host up
  ansible.builtin.include_tasks: host.yml
  when: mesh_node_contact is not unreachable

- name: Report the hosts that were left out
  ansible.builtin.import_tasks: unreached.yml
  when: mesh_node_report_unreached | bool
