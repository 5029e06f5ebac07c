- name: Check that hosts are changed one by one
  ansible.builtin.assert:
    that: ansible_play_batch | length == 1
    fail_msg: "Give the play 'serial: 1'. Hosts that begin at once would each found a cluster."
    quiet: true

- name: Check the variables
  ansible.builtin.assert:
    that:
      - mesh_node_attach is not string and mesh_node_options is not string and mesh_node_worker_for is not string
      - mesh_node_name is match('[a-z0-9-]+$')
    fail_msg: >-
      mesh_node_attach, mesh_node_options and mesh_node_worker_for are lists. mesh_node_name has small letters, digits and dashes.
    quiet: true

- name: Look for a cluster file
  ansible.builtin.stat:
    path: /etc/mesh/cluster.json
  register: mesh_node_file

- name: Compare it with the inventory
  ansible.builtin.include_tasks: inventory.yml
  when: mesh_node_file.stat.exists

- name: Install or upgrade the package
  ansible.builtin.import_tasks: package.yml

- name: Open the ports between nodes in firewalld
  ansible.builtin.script: firewalld {{ 'show' if ansible_check_mode else 'open' }} {{ mesh_node_address | quote }}
  check_mode: false
  register: mesh_node_firewalld
  changed_when: "'closed' in mesh_node_firewalld.stdout_lines"
  when: mesh_node_open_firewalld | bool

- name: Look whether the host is in maintenance
  ansible.builtin.stat:
    path: /etc/mesh/maintenance
  register: mesh_node_maintenance

- name: Say that the node stays stopped
  ansible.builtin.debug:
    msg: "{{ inventory_hostname }} is in maintenance, so its node is not started and nothing is attached."
  when: mesh_node_maintenance.stat.exists

- name: Bootstrap or join
  ansible.builtin.include_tasks: membership.yml
  when: not mesh_node_file.stat.exists

- name: Wait for the node, and attach applications
  when:
    - not mesh_node_maintenance.stat.exists
    - mesh_node_file.stat.exists or not ansible_check_mode
  block:
    - name: Wait for the node
      ansible.builtin.import_tasks: readiness.yml
    - name: Attach applications
      ansible.builtin.import_tasks: attach.yml
    - name: Note the host for later plays
      ansible.builtin.group_by:
        key: mesh_node_serving
      changed_when: false
