- name: Install, join and upgrade the hosts of a mesh
  hosts: mesh
  become: true
  # A host that fails ends the run. One that cannot be reached fails it after all others are done.
  serial: 1
  gather_facts: false
  roles: [mesh_node]
