# The name of a new cluster, and the inventory's group of its hosts.
mesh_node_cluster: mesh
mesh_node_group: mesh

# The folder on the control machine that has mesh-node.deb and mesh-node.rpm.
# A host takes its package from the subfolder amd64 or arm64, where that has one.
mesh_node_packages: "{{ role_path }}/../../../../.build/package"
mesh_node_format: "{{ 'deb' if ansible_facts.pkg_mgr == 'apt' else 'rpm' }}"
mesh_node_allow_downgrade: false

# A host bootstraps or joins with these. Once it has a node, they default to what that has, and a run fails if you set them otherwise.
mesh_node_name: "{{ mesh_node_existing.name | default(ansible_facts.hostname | lower) }}"
mesh_node_address: >-
  {{ mesh_node_existing.address if mesh_node_existing.address is defined
     else ansible_host if ansible_host in mesh_node_host_addresses
     else ansible_facts.default_ipv4.address | default(ansible_facts.all_ipv4_addresses | first) }}
mesh_node_gateway: "{{ mesh_node_existing.gateway | default(false) }}"
# With entries, as for `token create --allow`, the host joins as a worker node.
mesh_node_worker_for: []
# Further arguments of both commands, such as [--locality, eu/zone-b].
mesh_node_options: []

# A playbook with further plays turns this off, and includes the tasks `unreached` at its end.
mesh_node_report_unreached: true

# Lets a cluster begin although several hosts of the group do not answer.
mesh_node_force_bootstrap: false

# Adds the ports between nodes to the zone of the node's address, where firewalld runs.
mesh_node_open_firewalld: true

# The arguments of one `mesh-node attach` each, such as "reviews --service reviews --port 9080 --now".
mesh_node_attach: []

# How many seconds a node may take to become ready.
mesh_node_timeout: 120
