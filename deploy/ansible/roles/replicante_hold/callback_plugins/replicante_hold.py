"""Names the hosts that a play has left held.

This needs a callback plugin, because Ansible runs no task or handler after "meta: end_host" or "meta: end_play".
"""

from ansible import constants
from ansible.plugins.callback import CallbackBase

DOCUMENTATION = """
name: replicante_hold
type: aggregate
short_description: Names the hosts that a play has left held
description: Ansible loads it with the role replicante_hold.
"""


class CallbackModule(CallbackBase):
    CALLBACK_VERSION = 2.0
    CALLBACK_TYPE = "aggregate"
    CALLBACK_NAME = "replicante_hold"
    CALLBACK_NEEDS_ENABLED = False

    def __init__(self):
        super().__init__()
        self.held = {}  # maps each held host to the command that releases it

    def v2_runner_on_ok(self, result):
        if result._task.action == "replicante_hold" and "release" in result._result:
            self.held[result._host.get_name()] = result._result["release"]

    def v2_runner_on_failed(self, result, ignore_errors=False):
        self.v2_runner_on_ok(result)  # the task also fails if the node was released but is unhealthy

    def v2_playbook_on_play_start(self, play):  # also called for each batch of a serial play
        self.report()

    def v2_playbook_on_stats(self, stats):
        self.report()

    def report(self):
        for host, command in self.held.items():
            if command:
                text = "warning: %s is still held, because its play has ended before the release; once its work has ended, run as root on that host: %s"
                self._display.display(text % (host, command), color=constants.COLOR_WARN, stderr=True)  # Display.warning would wrap the command
