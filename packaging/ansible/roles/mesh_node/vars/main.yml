mesh_node_cached: "/var/cache/mesh-node/mesh-node.{{ mesh_node_format }}"
