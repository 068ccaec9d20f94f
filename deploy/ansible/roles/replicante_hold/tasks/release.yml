- name: Run the handlers, which may restart the datastore
  tags: always
  ansible.builtin.meta: flush_handlers

- name: Release the node, and wait until it is healthy
  tags: always
  become: true
  replicante_hold:
    state: released
    config: "{{ replicante_hold_config }}"
    holder: "{{ replicante_hold_holder }}"
    timeout: "{{ replicante_hold_timeout }}"
  when: not replicante_hold_granted.inside | default(false) # skip if Ansible itself runs inside an action or a hold
