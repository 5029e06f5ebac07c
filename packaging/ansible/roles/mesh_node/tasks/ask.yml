- name: Ask a host unless a member is known
  when: not mesh_node_member
  block:
    - name: Ask {{ mesh_node_other }}
      ansible.builtin.shell: if [ -e /etc/mesh/cluster.json ]; then mesh-node status -o json || echo '{}'; fi
      delegate_to: "{{ mesh_node_other }}"
      ignore_unreachable: true
      check_mode: false
      changed_when: false
      register: mesh_node_answer

    - name: Note its answer
      vars:
        status: "{{ mesh_node_answer.stdout | default('{}', true) | from_json }}"
        admits: "{{ status.ready | default(false) and status.consensus.leader is defined and status.allow is not defined }}"
        kind: "{{ 'silent' if mesh_node_answer is unreachable else 'unfit' if mesh_node_answer.stdout else 'bare' }}"
      ansible.builtin.set_fact:
        mesh_node_member: "{{ mesh_node_other if admits | bool else '' }}"
        mesh_node_silent: "{{ mesh_node_silent + ([mesh_node_other] if kind == 'silent' else []) }}"
        mesh_node_unfit: "{{ mesh_node_unfit + ([mesh_node_other] if kind == 'unfit' else []) }}"
        mesh_node_bare: "{{ mesh_node_bare + ([mesh_node_other] if kind == 'bare' else []) }}"
