- name: Install, join and upgrade the hosts of a mesh
  hosts: mesh
  become: true
  # A host that fails ends the run. One that does not answer is left out.
  serial: 1
  gather_facts: false
  roles: [mesh_node]
