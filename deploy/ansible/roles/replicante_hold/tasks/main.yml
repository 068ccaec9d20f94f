- name: Hold the node
  tags: always # --tags must not run a part of the play without a hold
  become: true
  replicante_hold:
    state: held
    config: "{{ replicante_hold_config }}"
    machine: "{{ replicante_hold_machine }}"
    holder: "{{ replicante_hold_holder }}"
    reason: "{{ replicante_hold_reason }}"
    override: "{{ replicante_hold_override }}"
    expiry: "{{ replicante_hold_for }}"
    timeout: "{{ replicante_hold_timeout }}"
  register: replicante_hold_granted
