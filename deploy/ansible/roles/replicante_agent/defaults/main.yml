# These variables are documented in meta/argument_specs.yml. To read that, run: ansible-doc -t role replicante_agent
replicante_agent_cluster: ""
replicante_agent_node: "{{ replicante_node | default(inventory_hostname) }}"
replicante_agent_join: []
replicante_agent_apt_source: ""
replicante_agent_package: replicante-agent
replicante_agent_package_state: present
replicante_agent_restart: idle
