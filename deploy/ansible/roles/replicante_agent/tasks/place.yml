- name: Read the file of the machine's first node, and look for a file of this node
  ansible.builtin.command:
    argv:
      - /bin/sh
      - -c
      - 'test ! -e "/etc/replicante/nodes/$0/repliagent.yaml" || exit 3; test ! -e "$1" || cat "$1"'
      - "{{ replicante_agent_cluster }}-{{ replicante_agent_node }}"
      - /etc/replicante/repliagent.yaml
  when: replicante_agent_config is not defined
  check_mode: false
  changed_when: false
  failed_when: replicante_agent_first.rc not in [0, 3]
  no_log: true # the file may contain secrets
  register: replicante_agent_first

- name: Choose the node's service
  vars:
    data: "{{ replicante_agent_config.data_dir | default('') | regex_replace('/$', '') }}"
    first: "{{ replicante_agent_first.stdout | from_yaml | default({}, true) }}"
    address: "{{ replicante_agent_join | join(' ') | regex_findall('--address[= ](\\S+)') | last | default('') }}"
    # The first node may have joined under another name than the play gives it, so only another cluster or address tells two nodes apart.
    further: >-
      {{ replicante_agent_first.rc == 3
         or first.node.cluster | default(replicante_agent_cluster) | string != replicante_agent_cluster | string
         or first.node.id | default(replicante_agent_node) | string != replicante_agent_node | string
            and address not in ['', first.datastore.address | default(address)] }}
  ansible.builtin.set_fact:
    replicante_agent_instance: >-
      {{ (data | basename if data | dirname == '/var/lib/replicante-nodes' else '') if replicante_agent_config is defined
         else replicante_agent_cluster ~ '-' ~ replicante_agent_node if further | bool else '' }}
