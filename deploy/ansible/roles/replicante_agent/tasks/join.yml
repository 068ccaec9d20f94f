- name: Join with an invitation for this node alone
  block:
    - name: Create the invitation
      ansible.builtin.command:
        argv:
          - replictl
          - node
          - invite
          - --cluster={{ replicante_agent_config.node.cluster | default(replicante_agent_cluster) }}
          - --node={{ replicante_agent_config.node.id | default(replicante_agent_node) }}
          - --output=json
      delegate_to: localhost
      become: false # use the replictl login of the user who runs Ansible
      no_log: true
      changed_when: true
      register: replicante_agent_invitation

    - name: Join
      vars:
        invitation: "{{ replicante_agent_invitation.stdout | from_json }}"
        replicas: "{{ replicante_agent_config.replicas | default(invitation.replicas) }}"
      ansible.builtin.command:
        argv: "{{ ['/usr/bin/repliagent', 'join', '--token=-', '--no-start'] + replicas + replicante_agent_join }}"
        stdin: "{{ invitation.token }}"
      when: not ansible_check_mode
      no_log: true
      changed_when: true
      register: replicante_agent_joined

    - name: Show what join has found # the output contains no secret
      ansible.builtin.debug:
        msg: "{{ replicante_agent_joined.stdout_lines[:-2] }}" # the last two lines only say how to start the agent
      when: not ansible_check_mode

    - name: See which service join has chosen # another host of the inventory may have joined on the same machine meanwhile
      ansible.builtin.import_tasks: place.yml
  rescue:
    - name: Say why the node has not joined # no_log hides the error along with the token
      ansible.builtin.fail:
        msg: "{{ ansible_failed_result.stderr | default(ansible_failed_result.msg, true) }}"
