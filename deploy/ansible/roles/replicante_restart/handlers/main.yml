- name: Note the clusters that need a restart
  listen: Restart the cluster
  ansible.builtin.set_fact:
    replicante_restart_due: "{{ replicante_restart_cluster }}"

- name: Restart the nodes that need it, and wait
  listen: Restart the cluster
  ansible.builtin.command:
    argv: "{{ command + replicante_restart_flags }}"
  vars:
    command:
      - replictl
      - run
      - start
      - "{{ replicante_restart_playbook }}"
      - --cluster={{ item }}
      - --param=only_needed=true
      - --reason={{ replicante_restart_reason }}
      - --yes
      - --wait
  loop: "{{ ansible_play_batch | map('extract', hostvars) | map(attribute='replicante_restart_due', default='') | flatten | select | unique | list }}"
  # Within a loop, the variable holds the result of the previous item. So the first cluster that fails stops the later ones.
  when: ansible_loop.first or replicante_restart_runs.rc | default(1) in [0, 7]
  loop_control: {extended: true}
  register: replicante_restart_runs
  run_once: true
  delegate_to: localhost
  become: false # use the replictl login of the user who runs Ansible
  changed_when: true
  failed_when: replicante_restart_runs.rc | default(1) not in [0, 7] # 7: the run is DONE, but has skipped a node that needs the restart

- name: Show the runs
  listen: Restart the cluster
  ansible.builtin.debug:
    msg: "{{ item.stderr_lines + item.stdout_lines }}"
  loop: "{{ replicante_restart_runs.results }}"
  loop_control: {label: "{{ item.item }}"}
  when: not ansible_check_mode
  run_once: true

- name: Name the clusters in which a node still needs its restart
  listen: Restart the cluster
  ansible.builtin.debug:
    msg: "WARNING: the run in cluster {{ item.item }} has skipped a node that needs a restart. {{ item.stdout_lines | last | default('') }}"
  loop: "{{ replicante_restart_runs.results | selectattr('rc', 'defined') | selectattr('rc', 'eq', 7) | list }}"
  loop_control: {label: "{{ item.item }}"}
  run_once: true

- name: Forget the clusters that were restarted
  listen: Restart the cluster
  ansible.builtin.set_fact:
    replicante_restart_due: ""
