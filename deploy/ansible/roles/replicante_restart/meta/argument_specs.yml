argument_specs:
  main:
    short_description: Restart the nodes whose watched files have changed
    description:
      - Provides the handler "Restart the cluster". It runs builtin.restart with only_needed once for each cluster of the notified hosts, and waits.
      - The agents need datastore.watch_files. On the machine that runs Ansible, replictl must be logged in with the permission to start runs.
    options:
      replicante_restart_cluster:
        type: raw
        description: The host's cluster, or a list of its clusters. The default is replicante_cluster, which replictl inventory sets, or else replicante_agent_cluster.
      replicante_restart_playbook:
        type: str
        default: builtin.restart
        description: The playbook to run. It must have the param only_needed.
      replicante_restart_reason:
        type: str
        description: The reason, recorded with the run. The default is the name of the play.
      replicante_restart_flags:
        type: list
        elements: str
        default: []
        description: More flags for replictl run start, such as --wait-timeout=2h or --param=primary_first=true.
