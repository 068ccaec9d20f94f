argument_specs:
  main:
    short_description: Hold the node of a host while a play works on it
    description:
      - Waits until the cluster can spare the node. Import the role in pre_tasks, and its task file "release" in post_tasks.
      - The play needs serial 1, and the document of the cluster needs nodes_may_hold.
      - The id of the hold is then in replicante_hold_granted.run. A task that calls repliagent hold needs it in REPLICANTE_RUN_ID.
    options:
      replicante_hold_config:
        type: str
        default: ""
        description: The agent's file, if it is not /etc/replicante/repliagent.yaml.
      replicante_hold_machine:
        type: bool
        default: true
        description: Hold the other nodes of the host too. Set it to false if the play stops only this node's server, and does not reboot.
      replicante_hold_holder:
        type: str
        default: ""
        description:
          - The holder's name. By default it has the user and the machine that run Ansible, and the file and line at which the play begins.
          - A play that runs twice at the same time gets two names. Plays to which you give the same name share their holds.
      replicante_hold_reason:
        type: str
        description: The reason, shown to waiting holders and in the audit log. The default is the name of the play.
      replicante_hold_override:
        type: list
        elements: str
        choices: [bad_start]
        default: []
        description: Write bad_start if the play repairs a server that would not start again. A restart that would lose data is refused even then.
      replicante_hold_for:
        type: int
        default: 3600
        description: The seconds after which the hold is reported as overdue. The node stays held.
      replicante_hold_timeout:
        type: int
        default: 3600
        description: The seconds to wait for the grant, and for the node's health after the release. With 0 there is no limit.
