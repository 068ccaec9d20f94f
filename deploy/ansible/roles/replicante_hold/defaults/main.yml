# These variables are documented in meta/argument_specs.yml. To read that, run: ansible-doc -t role replicante_hold
replicante_hold_config: ""
replicante_hold_machine: true
replicante_hold_holder: ""
replicante_hold_reason: "{{ ansible_play_name }}"
replicante_hold_override: []
replicante_hold_for: 3600
replicante_hold_timeout: 3600
