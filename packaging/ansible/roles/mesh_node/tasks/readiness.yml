- name: Start the node
  ansible.builtin.systemd:
    name: mesh-node
    state: started
    enabled: true
  register: mesh_node_unit

- name: Look at the running node
  when: not (ansible_check_mode and mesh_node_unit is changed)
  block:
    # A package is installed even if its node could not take over.
    - name: Look whether the node runs the installed program
      ansible.builtin.shell: test "/proc/$(systemctl show --value --property MainPID mesh-node)/exe" -ef /usr/bin/mesh-node
      register: mesh_node_program
      check_mode: false
      failed_when: false
      changed_when: false

    - name: Reload the node
      ansible.builtin.systemd:
        name: mesh-node
        state: reloaded
      when: mesh_node_program.rc != 0

    - name: Wait until the node is ready
      ansible.builtin.command: mesh-node status -o json
      register: mesh_node_status
      until: (mesh_node_status.stdout | default('{}', true) | from_json).ready | default(false)
      retries: "{{ mesh_node_timeout | int // 2 }}"
      delay: 2
      check_mode: false
      changed_when: false

    - name: Note the node's status
      ansible.builtin.set_fact:
        mesh_node_own: "{{ mesh_node_status.stdout | from_json }}"

    - name: Refuse a control node that is meant to be a worker node
      ansible.builtin.fail:
        msg: >-
          {{ inventory_hostname }} has joined as a control node, so mesh_node_worker_for has no effect. Remove the variable, or
          remove the node from the cluster and join the host anew.
      when: mesh_node_worker_for | length > 0 and mesh_node_own.allow is not defined

    - name: Check that this is the cluster of the hosts before
      vars:
        earlier: >-
          {{ groups.mesh_node_serving | default([]) | intersect(groups[mesh_node_group]) | map('extract', hostvars)
             | selectattr('mesh_node_own', 'defined') | map(attribute='mesh_node_own') | rejectattr('allow', 'defined')
             | map(attribute='node') | list }}
      ansible.builtin.command: mesh-node members -o json
      register: mesh_node_members
      until: earlier | length == 0 or mesh_node_members.stdout | default('[]', true) | from_json | map(attribute='name') | intersect(earlier) | length > 0
      retries: 10
      delay: 2
      check_mode: false
      changed_when: false
      ignore_errors: true
      when: mesh_node_own.allow is not defined

    - name: Report a second cluster
      ansible.builtin.fail:
        msg: >-
          The node of {{ inventory_hostname }} knows none of the hosts before it, so the group has two clusters. To move this
          host, stop its node, move /etc/mesh/cluster.json and the contents of /var/lib/mesh away, and run the playbook again.
      when: mesh_node_members is failed
