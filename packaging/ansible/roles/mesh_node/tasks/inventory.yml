- name: Read the cluster file
  ansible.builtin.slurp:
    src: /etc/mesh/cluster.json
  register: mesh_node_text

- name: Find this host's node in it
  vars:
    file: "{{ (mesh_node_text.content | b64decode).expandtabs() | from_yaml }}"
    wanted: "{{ mesh_node_named_options }}"
    candidates: >-
      {{ file.nodes | selectattr('address', 'equalto', wanted.address) | list
         + file.nodes | selectattr('address', 'in', mesh_node_host_addresses) | list
         + file.nodes | selectattr('listen', 'defined') | selectattr('listen', 'in', mesh_node_host_addresses) | list }}
    # After a join, the other entries are the node's first contacts.
    entries: "{{ file.nodes[:1] if file.joined | default(false) or file.nodes | length == 1 else candidates }}"
  ansible.builtin.set_fact:
    mesh_node_existing: "{{ (entries | selectattr('name', 'equalto', wanted.node) | list + entries + [{}]) | first }}"

- name: Refuse a node that differs from the inventory
  vars:
    own: "{{ mesh_node_existing }}"
    keys: {node: name, second-address: secondAddress}
    differences: >-
      {% for option, wanted in mesh_node_named_options.items() if own.get(keys.get(option, option)) != wanted %}
      Its {{ keys.get(option, option) }} is {{ own.get(keys.get(option, option), 'unset') }}, and the inventory gives {{ wanted }}.
      {% endfor %}
      {% if own.gateway | default(false) != ('--gateway' in mesh_node_arguments) %}
      Its gateway is {{ own.gateway | default(false) | lower }}, and mesh_node_gateway is not.
      {% endif %}
  ansible.builtin.fail:
    msg: >-
      The node in /etc/mesh/cluster.json of {{ inventory_hostname }} differs from the inventory. {{ differences.split() | join(' ') }}
      Correct the host's mesh_node variables, or edit that file and restart the node.
  when: differences | default('', true) | trim | length > 0
