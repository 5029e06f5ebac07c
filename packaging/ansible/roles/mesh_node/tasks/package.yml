- name: Copy the package
  ansible.builtin.copy:
    src: "{{ lookup('ansible.builtin.first_found', [mesh_node_package_of_processor, mesh_node_package_of_any]) }}"
    dest: "{{ mesh_node_cached | dirname }}/"
    mode: "644"
    directory_mode: "755"
  register: mesh_node_copy

- name: Install it
  when: not (ansible_check_mode and mesh_node_copy is changed)
  block:
    - name: Compare the versions
      ansible.builtin.script: package compare {{ mesh_node_cached | quote }}
      check_mode: false
      register: mesh_node_comparison
      changed_when: ansible_check_mode and mesh_node_comparison.stdout_lines[-1] != 'same'

    - name: Refuse a package for another processor
      ansible.builtin.fail:
        msg: >-
          {{ inventory_hostname }} is {{ mesh_node_processor }}, and the package is for another processor. Build one for it, and put
          it at {{ mesh_node_package_of_processor }}.
      when: mesh_node_comparison.stdout_lines[-1] == 'foreign'

    - name: Refuse a downgrade
      ansible.builtin.fail:
        msg: >-
          {{ inventory_hostname }} has a newer version than {{ mesh_node_packages }}. To go back, read "Downgrade" in
          upgrading.md, and set mesh_node_allow_downgrade.
      when: mesh_node_comparison.stdout_lines[-1] == 'older' and not mesh_node_allow_downgrade | bool

    - name: Install the package, which reloads a running node
      ansible.builtin.script: package install {{ mesh_node_cached | quote }}
      when: mesh_node_comparison.stdout_lines[-1] != 'same'
