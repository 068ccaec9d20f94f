argument_specs:
  main:
    short_description: The agent of Replicante Playbooks on the machine of a node
    description:
      - Installs the agent, joins its node, and starts it. For a host with several servers, apply the role once for each.
      - The machine that runs Ansible needs replictl, logged in as somebody who may invite nodes.
    options:
      replicante_agent_cluster:
        type: str
        default: ""
        description: The cluster that the node joins. It is required, unless replicante_agent_config is set.
      replicante_agent_node:
        type: str
        description: The name of the node; by default replicante_node, which replictl inventory sets, or else its name in the inventory.
      replicante_agent_join:
        type: list
        elements: str
        default: []
        description: More arguments of repliagent join, such as [--allow, restart]. They count only when the node joins.
      replicante_agent_config:
        type: dict
        description:
          - The content of the agent's file. If it is not set, join writes the file. New content is validated first.
          - The file is /etc/replicante/repliagent.yaml. If data_dir is /var/lib/replicante-nodes/NAME, the file is in /etc/replicante/nodes/NAME, and the service is repliagent@NAME.
          - With api.listen set to none, and the URLs of several replicas in replicas, the node needs no open port.
      replicante_agent_apt_source:
        type: str
        default: ""
        description: The line of sources.list for the repository with the package. Leave it empty if the repository is already configured, or if the package is a URL.
      replicante_agent_package:
        type: str
        default: replicante-agent
        description: The package name, optionally with a version in apt or dnf syntax, or the URL of an RPM.
      replicante_agent_package_state:
        type: str
        default: present
        choices: [present, latest]
        description: With latest, the package is upgraded.
      replicante_agent_restart:
        type: str
        default: idle
        choices: [idle, always, never]
        description:
          - When to restart an agent whose binary or configuration has changed. A restart kills the running action.
          - With idle, the role restarts only agents that run no action. It lists the hosts that still need a restart.
