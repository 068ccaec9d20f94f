- name: Call a script that asks for a hold itself
  ansible.builtin.command: repliagent hold --config {{ replicante_hold_config }} --no-wait -- true
  notify: Restart
  tags: work

- name: Fail
  ansible.builtin.fail:
  when: trouble | default('') == 'fail'

- name: End the host
  ansible.builtin.meta: end_host
  when: trouble | default('') == 'end_host'

- name: End the play
  ansible.builtin.meta: end_play
  when: trouble | default('') == 'end_play'

- name: Lose the host
  ansible.builtin.shell: touch "$LAB/unreachable"
  when: trouble | default('') == 'unreachable'

- name: Reboot, which only restarts the server and the agent
  ansible.builtin.reboot:
    reboot_command: "{{ test_program }} restart {{ manager }}/reboot/{{ inventory_hostname }}"
    boot_time_command: cat "$LAB/boot"
  when: trouble | default('') == 'reboot'
