- name: Check that the node's cluster is known
  ansible.builtin.assert:
    that: replicante_agent_config is defined or replicante_agent_cluster | length > 0
    fail_msg: Set replicante_agent_cluster, or replicante_agent_config.
    quiet: true

- name: Add the apt repository
  become: true
  ansible.builtin.copy:
    content: "{{ replicante_agent_apt_source }}\n"
    dest: /etc/apt/sources.list.d/replicante.list
    mode: "0644"
  when: replicante_agent_apt_source | length > 0
  register: replicante_agent_source

- name: Install the package
  become: true
  ansible.builtin.package:
    name: "{{ replicante_agent_package }}"
    state: "{{ replicante_agent_package_state }}"
    update_cache: true
  when: not (ansible_check_mode and replicante_agent_source is changed) # --check has not really added the repository

- name: Look for the program, which --check does not install
  ansible.builtin.stat:
    path: /usr/bin/repliagent
  register: replicante_agent_program

- name: Configure and start the agent
  become: true
  when: replicante_agent_program.stat.exists
  block:
    - name: Find the node's files
      ansible.builtin.import_tasks: place.yml

    - name: Create the directories of a further node
      ansible.builtin.file:
        path: "{{ replicante_agent_dir }}/actions.d"
        state: directory
        mode: "0750"
      when: replicante_agent_config is defined and replicante_agent_instance | length > 0

    - name: Write the configuration
      ansible.builtin.copy:
        content: |
          # Written by Ansible, from replicante_agent_config.
          {{ replicante_agent_config | to_nice_json(sort_keys=false, ensure_ascii=false) }}
        dest: "{{ replicante_agent_dir }}/repliagent.yaml"
        owner: root
        group: root
        mode: "0600"
        validate: >- # validate a copy beside the file, so that actions.d is found
          /bin/sh -ec 'trap "rm -f $1" EXIT; install -m 600 "$0" "$1"; /usr/bin/repliagent check --config "$1"'
          %s {{ replicante_agent_dir }}/.new.yaml
      when: replicante_agent_config is defined

    - name: Look for the file and the certificate of the node
      ansible.builtin.stat:
        path: "{{ item }}"
      loop:
        - "{{ replicante_agent_dir }}/repliagent.yaml"
        - "{{ replicante_agent_config.tls.cert_file | default(replicante_agent_data ~ '/tls/node.crt') }}"
      register: replicante_agent_files

    - name: Join the cluster
      ansible.builtin.import_tasks: join.yml
      when:
        - replicante_agent_config is not defined or replicante_agent_config.tls.cert_file is defined
        - replicante_agent_files.results | rejectattr('stat.exists') | list | length > 0

    - name: Pair the node with the others of its machine
      ansible.builtin.command:
        argv: [/usr/bin/repliagent, pair, "{{ replicante_agent_dir }}/repliagent.yaml"]
      register: replicante_agent_paired
      changed_when: replicante_agent_paired.stdout_lines | select('match', 'wrote|removed') | list | length > 0

    - name: Start the agent, now and at each boot
      ansible.builtin.systemd:
        name: "{{ replicante_agent_unit }}.service"
        enabled: true
        state: started

    - name: Restart the agent if it runs with an earlier program or configuration
      ansible.builtin.script: >-
        restart.sh {{ replicante_agent_unit }} {{ replicante_agent_dir }}/repliagent.yaml {{ replicante_agent_restart }} {{ 'check' if ansible_check_mode else '' }}
      check_mode: false
      register: replicante_agent_restarted
      changed_when: replicante_agent_restarted.stdout_lines == ['restarted']

    - name: List the hosts that wait for a restart
      ansible.builtin.debug:
        msg: "{{ replicante_agent_restarted.stdout | trim }}"
      when: replicante_agent_restarted.stdout_lines not in [[], ['restarted']]
