mesh_node_cached: "/var/cache/mesh-node/mesh-node.{{ mesh_node_format }}"
mesh_node_processor: "{{ {'x86_64': 'amd64', 'aarch64': 'arm64'}.get(ansible_facts.architecture, ansible_facts.architecture) }}"
mesh_node_package_of_processor: "{{ mesh_node_packages }}/{{ mesh_node_processor }}/mesh-node.{{ mesh_node_format }}"
mesh_node_package_of_any: "{{ mesh_node_packages }}/mesh-node.{{ mesh_node_format }}"
mesh_node_host_addresses: "{{ ansible_facts.all_ipv4_addresses + ansible_facts.all_ipv6_addresses }}"
mesh_node_arguments: >-
  {{ ['--node', mesh_node_name, '--address', mesh_node_address, '--timeout', mesh_node_timeout ~ 's']
     + (['--gateway'] if mesh_node_gateway | bool else []) + mesh_node_options }}
mesh_node_named_options: "{{ dict(mesh_node_arguments | join(' ') | regex_findall('--(node|address|listen|second-address|locality)[ =]([^ ]+)')) }}"
