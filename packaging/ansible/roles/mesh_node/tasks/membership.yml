- name: Forget the member that an earlier run has found
  ansible.builtin.set_fact:
    mesh_node_member: ""
    mesh_node_bare: ["{{ inventory_hostname }}"]
    mesh_node_silent: []
    mesh_node_unfit: []

- name: Look for a member among the other hosts
  ansible.builtin.include_tasks: ask.yml
  loop: "{{ groups[mesh_node_group] | reject('equalto', inventory_hostname) }}"
  loop_control:
    loop_var: mesh_node_other

- name: Refuse to found a second cluster
  ansible.builtin.fail:
    msg: >-
      {{ mesh_node_unfit | join(', ') }} belong to a cluster, but none of them is a control node that is ready and has a leader.
      Start a majority of the voters, see `mesh-node check` there, and run the playbook again.
  when: not mesh_node_member and mesh_node_unfit | length > 0

- name: Refuse to found a cluster with a worker node
  ansible.builtin.fail:
    msg: "{{ inventory_hostname }} is to be a worker node, and no control node runs yet. List the control nodes first."
  when: not mesh_node_member and mesh_node_worker_for | length > 0 and not ansible_check_mode

- name: Refuse to found a cluster beside hosts that may have one
  ansible.builtin.fail:
    msg: >-
      {{ mesh_node_silent | join(', ') }} did not answer, and may have a cluster already. Start them, or set
      mesh_node_force_bootstrap if they have none.
  when:
    - not mesh_node_member and not mesh_node_force_bootstrap | bool
    - mesh_node_silent | length > (1 if mesh_node_bare | length > 1 else 0)

- name: Say that the host would bootstrap or join
  ansible.builtin.debug:
    msg: "{{ inventory_hostname }} would {{ 'join through ' ~ mesh_node_member if mesh_node_member else 'found or join a new cluster' }}"
  changed_when: true
  when: ansible_check_mode

- name: Become a member
  when: not ansible_check_mode
  block:
    - name: Bootstrap the cluster
      ansible.builtin.command:
        argv: "{{ ['mesh-node', 'bootstrap', mesh_node_cluster] + mesh_node_arguments }}"
      changed_when: true
      when: not mesh_node_member

    - name: Join the cluster
      ansible.builtin.include_tasks: join.yml
      when: mesh_node_member | length > 0
