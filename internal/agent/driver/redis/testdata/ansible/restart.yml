# A rolling restart of a Redis Cluster by Ansible alone. figures_test.go compares it with builtin.restart.
#
# Each host has the variables redis_port, redis_options (user and TLS), redis_password_file and restart_command.
# A wait has no delay, because one try takes a fraction of a second anyway.
- name: Sort the servers by their roles
  hosts: redis
  gather_facts: false
  any_errors_fatal: true
  vars: &vars
    # The host's shell reads the password. With the keyword environment, Ansible would put it on a command line.
    redis_cli: REDISCLI_AUTH="$(cat {{ redis_password_file }})" redis-cli -e {{ redis_options }}
    ask_redis: printf 'INFO replication\nCLUSTER INFO\nCLUSTER NODES\n' | {{ redis_cli }} -p {{ redis_port }}
  tasks:
    - name: Ask for the role
      ansible.builtin.shell: "{{ ask_redis }}"
      register: redis
      changed_when: false

    - name: Join its group
      ansible.builtin.group_by:
        key: "{{ 'primaries' if 'role:master' in redis.stdout else 'replicas' }}"
      changed_when: false

- name: Restart the servers one by one, replicas first
  hosts: replicas:primaries
  serial: 1
  gather_facts: false
  any_errors_fatal: true
  vars: *vars
  tasks:
    - name: Wait until the cluster is well, and this shard is in sync
      ansible.builtin.shell: "{{ ask_redis }}"
      register: redis
      changed_when: false
      until:
        - "'cluster_state:ok' in redis.stdout"
        - redis.stdout is not search(',fail|noaddr|disconnected')
        - redis.stdout is search('master_link_status:up|state=online')
      retries: 1000
      delay: 0

    - name: Hand the primary's role over
      when: "'role:master' in redis.stdout"
      block:
        - name: Ask a replica to take over
          vars:
            replica: '{{ redis.stdout | regex_search("ip=[^,]+,port=[0-9]+(?=,state=online)") | regex_findall("=([^,]+)") }}'
          ansible.builtin.shell: "{{ redis_cli }} -h {{ replica[0] }} -p {{ replica[1] }} CLUSTER FAILOVER"

        - name: Wait until this server is a replica
          ansible.builtin.shell: "{{ ask_redis }}"
          register: demoted
          changed_when: false
          until: "'role:slave' in demoted.stdout"
          retries: 100
          delay: 0

    - name: Restart
      ansible.builtin.command: "{{ restart_command }}"

    - name: Wait until the server has joined, and has all data
      ansible.builtin.shell: "{{ ask_redis }}"
      register: back
      changed_when: false
      until:
        - "'cluster_state:ok' in back.stdout"
        - "'master_link_status:up' in back.stdout"
      retries: 1000
      delay: 0

    - name: Let the server settle
      when: settle is defined
      ansible.builtin.pause:
        seconds: "{{ settle }}"
