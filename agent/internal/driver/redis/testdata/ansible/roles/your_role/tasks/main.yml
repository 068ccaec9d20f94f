- name: Call a script that asks for a hold itself
  ansible.builtin.command: repliagent hold --config {{ replicante_hold_config }} --no-wait -- true
  notify: Restart
  tags: work

- name: Fail
  ansible.builtin.fail:
  when: trouble | default('') == 'fail'

- name: Lose the host
  ansible.builtin.shell: touch "$LAB/unreachable"
  when: trouble | default('') == 'unreachable'

- name: Reboot, which only restarts the server and the agent
  ansible.builtin.reboot:
    reboot_command: "{{ test_program }} restart {{ manager }}/reboot/{{ inventory_hostname }}"
    boot_time_command: cat "$LAB/boot"
  when: trouble | default('') == 'reboot'
