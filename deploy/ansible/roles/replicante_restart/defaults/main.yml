# These variables are documented in meta/argument_specs.yml. To read that, run: ansible-doc -t role replicante_restart
replicante_restart_cluster: "{{ replicante_cluster | default(replicante_agent_cluster | default('')) }}"
replicante_restart_playbook: builtin.restart
replicante_restart_reason: "{{ ansible_play_name }}"
replicante_restart_flags: []
