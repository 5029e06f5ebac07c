# no_log hides the token, and with it the reason of a failure. So a later task reports that.
- name: Make a token on {{ mesh_node_member }}
  ansible.builtin.command:
    argv: >-
      {{ ['mesh-node', 'token', 'create', '--ttl', '10m', '-o', 'json'] + (['--worker'] if mesh_node_worker_for else [])
         + mesh_node_worker_for | map('regex_replace', '^', '--allow=') | list }}
  delegate_to: "{{ mesh_node_member }}"
  register: mesh_node_token
  no_log: true
  changed_when: true
  failed_when: false

- name: Join with the token
  ansible.builtin.command:
    argv: "{{ ['mesh-node', 'join'] + mesh_node_arguments + ['-'] }}"
    stdin: "{{ (mesh_node_token.stdout | from_json).token }}"
  register: mesh_node_joined
  no_log: true
  changed_when: true
  failed_when: false
  when: mesh_node_token.rc == 0

- name: Report a failure to join
  ansible.builtin.fail:
    msg: "{{ mesh_node_joined.stderr | default(mesh_node_token.stderr) }}"
  when: mesh_node_joined.rc | default(1) != 0

- name: Ask whether the other nodes reach this one
  ansible.builtin.command: mesh-node check -o json
  register: mesh_node_check
  changed_when: false
  failed_when: false

- name: Report a node that cannot be reached
  vars:
    coded: "{{ mesh_node_check.stdout | default('[]', true) | from_json | selectattr('code', 'defined') | list }}"
    findings: "{{ coded | selectattr('code', 'equalto', 'node_unreachable') | selectattr('outcome', 'equalto', 'error') | list }}"
  ansible.builtin.fail:
    msg: "{{ findings | map(attribute='finding') | join('; ') }}"
  when: findings | length > 0
