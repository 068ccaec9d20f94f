- name: Check that the host's cluster is known # fails before the play has changed any file
  ansible.builtin.assert:
    that: replicante_restart_cluster | length > 0
    fail_msg: Set replicante_restart_cluster.
    quiet: true
