- name: Set up the mesh
  ansible.builtin.import_playbook: mesh.yml
  vars: {mesh_node_report_unreached: false}

- name: Run Bookinfo on each host
  hosts: mesh_node_serving
  become: true
  gather_facts: false
  tasks:
    - name: Write Bookinfo's unit
      ansible.builtin.copy:
        dest: /etc/systemd/system/mesh-bookinfo.service
        mode: "644"
        content: |
          [Unit]
          Description=Bookinfo, the sample application of mesh-node
          Wants=mesh-node.service
          After=mesh-node.service

          [Service]
          ExecStart=/usr/bin/mesh-node demo --bookinfo --rate 1
          KillMode=mixed
          Restart=always
          RestartSec=2

          [Install]
          WantedBy=multi-user.target
      register: unit

    - name: Start Bookinfo
      ansible.builtin.systemd:
        name: mesh-bookinfo
        state: started
        enabled: true
        daemon_reload: "{{ unit is changed }}"
      when: not (ansible_check_mode and unit is changed)

    - name: Wait for the product page at the gateway
      ansible.builtin.uri:
        url: "http://{{ mesh_node_own.address | regex_replace('^(.*:.*)$', '[\\1]') }}:8080/productpage"
        use_proxy: false
      register: page
      until: page.status | default(0) == 200
      retries: 60
      delay: 2
      when: mesh_node_gateway | default(false) | bool and not ansible_check_mode

- name: Report the hosts that were left out
  hosts: mesh
  gather_facts: false
  tasks:
    - name: Report them
      ansible.builtin.include_role: {name: mesh_node, tasks_from: unreached}
