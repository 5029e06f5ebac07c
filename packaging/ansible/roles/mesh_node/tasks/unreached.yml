- name: Fail if a host could not be reached
  vars:
    unreached: >-
      {% for host in ansible_play_hosts_all if hostvars[host].mesh_node_contact | default({}) is unreachable %}
      {{ host }} was left out: {{ hostvars[host].mesh_node_contact.msg | default('it does not answer') | trim }}
      {% endfor %}
  ansible.builtin.fail:
    msg: "Run the playbook again when all hosts can be reached. {{ unreached | trim }}"
  when:
    - inventory_hostname == ansible_play_hosts_all | last
    # From Ansible 2.19 on, a template without output is none.
    - unreached | default('', true) | trim | length > 0
