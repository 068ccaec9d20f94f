# Runs "repliagent inspect" on each machine of an inventory, and prints one table, worst first. It needs only ansible-core, and
# installs nothing. Run it in the directory that has repliagent-linux-amd64 or repliagent-linux-arm64, which "make packages" builds:
#
#   ansible-playbook -i hosts --forks 50 inspect.yml
#
# It exits with 0 if each row is OK, and otherwise with 2. docs/inspect.md describes the variables.

- name: Check the inventory
  hosts: localhost
  gather_facts: false
  tasks:
    - name: Refuse an empty inventory
      ansible.builtin.fail:
        msg: The inventory has no machine. Name an inventory with -i.
      when: groups['all'] | length == 0

# No machine may drop out of this play, because each needs a row. The table is part of it, because --limit would skip a play on localhost.
- name: Inspect the database servers
  hosts: all
  strategy: linear
  gather_facts: false
  become: true
  ignore_unreachable: true
  vars:
    # A play's variables would override those of the inventory, so the settings have other names here.
    inspect_flags: "{{ replicante_inspect_flags | default([]) }}"
    inspect_timeout: "{{ replicante_inspect_timeout | default(90) | int }}"
    inspect_directories: "{{ replicante_inspect_directories | default(['/tmp', '/var/tmp', '/var/lib']) }}"
    inspect_program: "{{ [lookup('env', 'PWD'), replicante_inspect_program | default('repliagent-linux-' ~ inspect_architecture) | expanduser] | path_join }}"
    inspect_report: "{{ [lookup('env', 'PWD'), replicante_inspect_report | default('inspect.txt') | expanduser] | path_join }}"

    inspect_machine: "{{ inspect_place.stdout_lines[0] }}"
    inspect_architecture: "{{ {'x86_64': 'amd64', 'aarch64': 'arm64'}.get(inspect_machine, inspect_machine) }}"
    inspect_directory: "{{ inspect_place.stdout_lines[1] }}"
    inspect_arguments: >-
      {{ (inspect_flags.split() if inspect_flags is string else inspect_flags | map('string') | list)
         + (['--password-file', '/dev/stdin'] if replicante_inspect_password is defined else []) + ['--output', 'json'] }}

    # Arguments: the directory, the timeout, and the flags. The script removes the program itself, because Ansible cannot do so if the
    # connection breaks. The output goes to files, which no hung child can hold open.
    inspect_script: |
      directory=$1 limit=$2
      shift 2
      trap 'rm -rf "$directory"' EXIT
      trap 'exit 3' HUP INT PIPE TERM
      timeout -k 5 "$limit" "$directory/repliagent" inspect "$@" >"$directory/out" 2>"$directory/err"
      code=$?
      cat "$directory/out"
      cat "$directory/err" >&2
      exit "$code"

  tasks:
    - name: Refuse check mode
      ansible.builtin.fail:
        msg: This playbook has to copy a program, which it then removes. Run it without --check.
      when: ansible_check_mode
      run_once: true

    - name: Inspect
      block:
        - name: Make a directory in which a program may run
          ansible.builtin.command:
            argv: "{{ ['sh', '-c', script, 'sh'] + inspect_directories }}"
          vars:
            script: |
              uname -m
              for parent; do
                directory=$(mktemp -d "$parent/repliagent-inspect.XXXXXXXX" 2>/dev/null) || continue
                if echo '#!/bin/sh' >"$directory/out" && chmod 700 "$directory/out" && "$directory/out" 2>/dev/null; then
                  echo "$directory"
                  exit
                fi
                rm -rf "$directory"
              done
              echo "no program can be written and run in $*; set replicante_inspect_directories" >&2
              exit 1
          register: inspect_place
          changed_when: false
          timeout: "{{ inspect_timeout | int + 60 }}"

        - name: Find the program for this architecture
          ansible.builtin.fail:
            msg: "{{ inspect_program }} is missing, and this machine is {{ inspect_machine }}"
          when: inspect_place is reachable and inspect_program is not file

        - name: Copy the program
          ansible.builtin.copy:
            src: "{{ inspect_program }}"
            dest: "{{ inspect_directory }}/repliagent"
            mode: "0700"
          when: inspect_place is reachable
          register: inspect_copy
          changed_when: false
          diff: false
          timeout: 1800

        # The standard input is always a pipe, so that inspect never prompts. Ansible's timeout ends the wait for a process that cannot be killed.
        - name: Run the program
          ansible.builtin.command:
            argv: "{{ ['sh', '-c', inspect_script, 'sh', inspect_directory, inspect_timeout | string] + inspect_arguments }}"
            stdin: "{{ replicante_inspect_password | default('none') | string }}"
          when: inspect_place is reachable and inspect_copy is reachable
          register: inspect_run
          changed_when: false
          failed_when: inspect_run.rc is not defined
          no_log: true
          timeout: "{{ inspect_timeout | int + 60 }}"

      rescue:
        # Ansible's message about a wrong variable quotes its value, which may be a password.
        - name: Keep the failure for the table
          ansible.builtin.set_fact:
            inspect_failure: >-
              {{ 'Ansible could not run the program, or it hangs; also check replicante_inspect_flags and replicante_inspect_password'
                 if ansible_failed_task.no_log | default(false)
                 else ansible_failed_result.stderr | default('', true) or ansible_failed_result.module_stdout | default('', true) | trim
                 or ansible_failed_result.module_stderr | default('', true) or ansible_failed_result.msg | default('a task has failed') }}

      always:
        - name: Remove the program
          ansible.builtin.file:
            path: "{{ inspect_directory }}"
            state: absent
          when: inspect_place.rc | default(1) == 0
          register: inspect_removal
          changed_when: false
          ignore_errors: true
          timeout: "{{ inspect_timeout | int + 60 }}"

    # The last line breaks up Jinja's delimiters. Before 2.19, Ansible would evaluate them in text that comes through hostvars, and the
    # name of a file on a machine could run code here.
    - name: Make the rows of each machine
      ansible.builtin.set_fact:
        inspect_rows: >-
          {%- set rows = [] -%}
          {%- macro row(state, server, finding, details=[]) -%}
            {%- set _ = rows.append({'order': ['CRITICAL', 'WARNING', 'UNKNOWN', 'OK'].index(state), 'state': state, 'machine': inventory_hostname,
                  'server': server, 'finding': finding.split() | join(' ') | truncate(240), 'details': details}) -%}
          {%- endmacro -%}
          {%- set result = inspect_run | default({}) -%}
          {%- set lost = [inspect_place | default({}), inspect_copy | default({}), result] | select('unreachable') | list -%}
          {%- if lost -%}
            {{- row('UNKNOWN', '-', 'unreachable: ' ~ lost[0].msg | default('') | regex_replace('(?s)^.*?(via|over) ssh: ', '')) -}}
          {%- elif inspect_failure is defined -%}
            {{- row('UNKNOWN', '-', 'not inspected: ' ~ inspect_failure) -}}
          {%- elif result.rc | default(-1) in [124, 137] -%}
            {{- row('UNKNOWN', '-', 'inspect has not ended within ' ~ inspect_timeout ~ ' s, or was killed') -}}
          {%- elif result.stdout | default('') is not match('(?s)[{].*\n[}]$') -%}
            {{- row('UNKNOWN', '-', 'not inspected: ' ~ (result.stderr | default('') or result.msg | default('') or 'the program has printed no report')) -}}
          {%- else -%}
            {%- set machine = result.stdout | from_json -%}
            {%- for report in machine.servers | default([machine]) -%}
              {%- set findings = report.findings | rejectattr('explained_by', 'defined') | list -%}
              {%- set details = report.details.splitlines() if report.details is defined else [] -%}
              {%- for f in findings -%}
                {%- set lines = (f.cause | default([]) + [f.advice | default(''), f.command | default('')]) | select -%}
                {%- set _ = details.extend([f.state ~ ': ' ~ f.headline] + lines | map('regex_replace', '^', '  ') | list) -%}
              {%- endfor -%}
              {%- set _ = details.extend(report.not_checked | default([]) | map('regex_replace', '^', 'Not checked: ') | list) -%}
              {%- set product = ' (' ~ report.server.product | default(report.server.driver) ~ ')' if report.server is defined else '' -%}
              {{- row(report.state, report.name | default('-') ~ product,
                      report.summary.rstrip(':') ~ (' (+' ~ (findings | length - 1) ~ ')' if findings | length > 1 else ''), details) -}}
            {%- endfor -%}
          {%- endif -%}
          {%- if inspect_removal is unreachable or inspect_removal is failed -%}
            {{- row('UNKNOWN', '-', 'the program may be left in ' ~ inspect_directory) -}}
          {%- endif -%}
          {{- rows | to_json | regex_replace('[{](?=[{%#])', '{ ') | from_json -}}

    - name: Make the table
      ansible.builtin.set_fact:
        inspect_result: >-
          {%- set rows = ansible_play_hosts_all | map('extract', hostvars, 'inspect_rows') | flatten(levels=1) | sort(attribute='order,machine') -%}
          {%- set all = [{'state': 'STATE', 'machine': 'MACHINE', 'server': 'SERVER', 'finding': 'FINDING'}] + rows -%}
          {%- set machines = all | map(attribute='machine') | map('length') | max -%}
          {%- set servers = all | map(attribute='server') | map('length') | max -%}
          {%- set table = [] -%}
          {%- set details = [] -%}
          {%- for r in all -%}
            {%- set _ = table.append([r.state.ljust(8), r.machine.ljust(machines), r.server.ljust(servers), r.finding] | join('  ')) -%}
          {%- endfor -%}
          {%- for r in rows if r.details -%}
            {%- set _ = details.extend(['', r.machine ~ ', ' ~ (r.finding if r.server == '-' else r.server)] + r.details | map('regex_replace', '^', '  ') | list) -%}
          {%- endfor -%}
          {{- {'table': table, 'details': details, 'bad': rows | rejectattr('state', 'eq', 'OK') | list | length} -}}
      run_once: true

    - name: Print the table
      ansible.builtin.debug:
        msg: "{{ inspect_result.table }}"
      run_once: true

    - name: Save the table, with the causes and the next steps
      ansible.builtin.copy:
        content: |
          {% for line in inspect_result.table + inspect_result.details %}
          {{ line }}
          {% endfor %}
        dest: "{{ inspect_report }}"
        mode: "0600"
      delegate_to: localhost
      vars: {ansible_become: false}
      changed_when: false
      diff: false
      run_once: true

    - name: Fail unless each row is OK
      ansible.builtin.fail:
        msg: "Rows that are not OK: {{ inspect_result.bad }} of {{ inspect_result.table | length - 1 }}. {{ inspect_report }} has the causes and the next steps."
      when: inspect_result.bad > 0
      run_once: true
