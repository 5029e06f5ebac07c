mesh_node_cached: "/var/cache/mesh-node/mesh-node.{{ mesh_node_format }}"
mesh_node_host_addresses: "{{ ansible_facts.all_ipv4_addresses + ansible_facts.all_ipv6_addresses }}"
mesh_node_arguments: >-
  {{ ['--node', mesh_node_name, '--address', mesh_node_address, '--timeout', mesh_node_timeout ~ 's']
     + (['--gateway'] if mesh_node_gateway | bool else []) + mesh_node_options }}
mesh_node_named_options: "{{ dict(mesh_node_arguments | join(' ') | regex_findall('--(node|address|listen|second-address|locality)[ =]([^ ]+)')) }}"
