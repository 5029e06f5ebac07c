mesh_node_cached: "/var/cache/mesh-node/mesh-node.{{ mesh_node_format }}"
mesh_node_arguments: >-
  {{ ['--node', mesh_node_name, '--address', mesh_node_address, '--timeout', mesh_node_timeout ~ 's']
     + (['--gateway'] if mesh_node_gateway | bool else []) + mesh_node_options }}
