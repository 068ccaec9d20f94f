- name: Restart
  ansible.builtin.command: "{{ test_program }} restart {{ manager }}/restart/{{ inventory_hostname }}"
  when: trouble is not defined
