# The first node of a machine has repliagent.service, and each further node has an instance of repliagent@.service.
# tasks/place.yml sets replicante_agent_instance.
replicante_agent_unit: "repliagent{{ '@' ~ replicante_agent_instance if replicante_agent_instance else '' }}"
replicante_agent_dir: "/etc/replicante{{ '/nodes/' ~ replicante_agent_instance if replicante_agent_instance else '' }}"
replicante_agent_data: "/var/lib/replicante-{{ 'nodes/' ~ replicante_agent_instance if replicante_agent_instance else 'agent' }}"
