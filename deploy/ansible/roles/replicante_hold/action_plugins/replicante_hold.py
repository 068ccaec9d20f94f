"""Runs repliagent hold or repliagent release on a host.

This is a plugin because plain tasks cannot read the play's "serial" setting or file name, and cannot print progress while they wait.
The key release of a result is for the role's callback: it has the command that releases the node, and is empty once the node is released.
"""

import contextlib
import fcntl
import getpass
import hashlib
import itertools
import json
import math
import os
import re
import shlex
import socket
import time

from ansible import constants
from ansible.errors import AnsibleConnectionFailure
from ansible.plugins.action import ActionBase
from ansible.utils.display import Display
from ansible.utils.helpers import pct_to_int

# A long wait is split into short calls of repliagent, each of which is killed after some seconds. A killed call does not withdraw
# its request, so the next call continues the same hold. This keeps the connection to the host active, and lets the request
# expire if the play is interrupted.
FIRST_CALL, LONGEST_CALL = 5, 60
KILLED = (-9, 124, 137)  # the exit code depends on the version of timeout(1)
LONGEST_NAME = 200

ARGUMENTS = {
    "state": {"choices": ["held", "released"], "required": True},
    "config": {"default": ""},
    "machine": {"type": "bool", "default": True},
    "holder": {"default": ""},
    "reason": {"default": ""},
    "override": {"type": "list", "elements": "str", "choices": ["bad_start"], "default": []},
    "expiry": {"type": "int", "default": 3600},
    "timeout": {"type": "int", "default": 3600},
}


def play_of(task):
    """Returns the play of a task. Task.get_play does the same, but ansible-core 2.14 lacks it."""
    while not hasattr(task, "_play"):
        task = task._parent
    return task._play


def largest_batch(serial, hosts):
    """Returns the size of a play's largest batch. ansible_play_batch will not do, as it omits later batches and failed hosts."""
    for done, value in enumerate(serial or [0]):
        size, left = pct_to_int(value, hosts), hosts - done
        if size != 1:
            return min(size, left) if size > 0 else left
    return 1


def default_holder(play):
    """Returns a name such as alice@laptop:/srv/patch.yml:1, which is the same when the play is run again."""
    name = "%s@%s:%s" % (os.environ.get("SUDO_USER") or getpass.getuser(), socket.gethostname(), play.get_path())
    if len(name) > LONGEST_NAME - len(" #99"):
        name = "%s...%s %s" % (name[:80], name[-100:], hashlib.sha256(name.encode()).hexdigest()[:12])
    return name


class Names:
    """Gives each play that runs on this machine a holder's name of its own: NAME, "NAME #2" and so on.

    A file lists which process of Ansible has taken each name for which host. The entry stays until the release, so a rerun finds the
    name under which an ended process has left its host held.
    """

    def __init__(self, name):
        self.name = name
        # Each process of Ansible has a temporary folder until it exits. This code runs in a child of that process.
        self.process = {"pid": os.getppid(), "folder": constants.DEFAULT_LOCAL_TMP}
        folder = os.path.join(os.path.dirname(constants.DEFAULT_LOCAL_TMP), "replicante-holders-%d" % os.getuid())
        os.makedirs(folder, mode=0o700, exist_ok=True)
        self.path = os.path.join(folder, hashlib.sha256(name.encode()).hexdigest())

    @contextlib.contextmanager
    def entries(self):
        """Yields the entries by name, and saves their changes."""
        with open(self.path + ".lock", "w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            entries = {}
            with contextlib.suppress(FileNotFoundError, ValueError), open(self.path) as file:
                entries = json.load(file)
            yield entries
            with open(self.path + ".new", "w") as file:
                json.dump(entries, file)
            os.replace(self.path + ".new", self.path)

    def of_other_play(self, entry):
        """Reports whether an entry belongs to another process that still runs."""
        if entry["process"] == self.process or not os.path.isdir(entry["process"]["folder"]):
            return False
        try:
            os.kill(entry["process"]["pid"], 0)  # a killed process leaves its folder behind
        except OSError:
            return False
        return True

    def take(self, host):
        """Returns the name for a host, and whether the host may already be held under it."""
        with self.entries() as entries:
            left = [name for name, entry in entries.items() if entry["host"] == host and not self.of_other_play(entry)]
            numbered = ("%s #%d" % (self.name, number) for number in itertools.count(2))
            name = left[0] if left else next(name for name in itertools.chain([self.name], numbered) if name not in entries)
            entries[name] = {"host": host, "process": self.process}
        return name, bool(left)

    def free(self, name):
        with self.entries() as entries:
            entries.pop(name, None)

    def in_use(self, name):
        with self.entries() as entries:
            return name in entries and self.of_other_play(entries[name])


class ActionModule(ActionBase):
    def run(self, tmp=None, task_vars=None):
        super().run(tmp, task_vars)
        _, args = self.validate_argument_spec(ARGUMENTS)
        if args["timeout"] < 0:
            return {"failed": True, "msg": "replicante_hold_timeout cannot be negative"}
        play = play_of(self._task)
        batch = largest_batch(play.serial, len(task_vars["ansible_play_hosts_all"]))
        if args["state"] == "held" and batch > 1:
            return {"failed": True, "msg": "this play takes %d hosts at a time, whose holds would wait for each other; give it serial: 1" % batch}
        if self._task.check_mode:
            return {"changed": True, "msg": "the node would be " + args["state"]}

        self.task_vars, self.host = task_vars, task_vars["inventory_hostname"]
        self.names = None if args["holder"] else Names(default_holder(play))
        self.holder, left = self.names.take(self.host) if self.names else (args["holder"], False)
        self.flags = ["--holder", self.holder] + (["--config", args["config"]] if args["config"] else [])
        self.release_command = shlex.join(["repliagent", "release"] + self.flags)
        self.cure = "run the play again with --limit %s, or run as root on that host: %s" % (self.host, self.release_command)
        self.deadline = time.monotonic() + args["timeout"] if args["timeout"] else math.inf
        self.seconds, self.said = FIRST_CALL, None
        try:
            result = self.hold(args) if args["state"] == "held" else self.release()
        except AnsibleConnectionFailure as error:
            raise AnsibleConnectionFailure("%s\nThe node may be held. To free it, %s" % (error, self.cure)) from None
        if self.names and not result.get("release", left):
            self.names.free(self.holder)
        return result

    def hold(self, args):
        command = ["hold", "--reason", args["reason"], "--for", "%ds" % args["expiry"]] + ["--override=" + rule for rule in args["override"]]
        command += ["--machine"] if args["machine"] else []
        code, own = None, None
        while code is None:
            code, printed = self.call(command + (["--no-wait"] if own else []))
            own = self.left_held(printed)
        if code != 0:
            hint = "\nThis play has left node %s held. Run it with --limit for that host first." % own if own else ""
            return {"failed": True, "rc": code, "msg": "the node is not held: " + printed + hint}
        granted = re.findall(r"^node \S+ is held \(run (\S+)\)$", printed, re.MULTILINE)  # a holder that was suspended may get a second hold
        if not granted:  # an enclosing run already owns the node, possibly this play's own hold
            run = self.task_vars.get("replicante_hold_granted", {}).get("run", "")
            return {"changed": False, "run": run, "inside": not run}
        self.say("if the play fails or ends early, the node stays held; to free it, " + self.cure)
        return {"changed": True, "run": granted[-1], "inside": False, "release": self.release_command}

    def left_held(self, printed):
        """Returns the node that the hold waits for, if this play has left that node held. The play would wait for itself forever."""
        name = re.escape(self.names.name) + r"(?: #\d+)?" if self.names else re.escape(self.holder)
        found = re.search(r"node (\S+) is held by (%s)( \(| since )" % name, printed)
        return found[1] if found and not (self.names and self.names.in_use(found[2])) else None

    def release(self):
        code, released = None, False
        while code is None:
            code, printed = self.call(["release"])
            found = re.search(r"^node \S+ is released \(run ", printed, re.MULTILINE)
            released = released or bool(found)
        if code == 0:
            if not released:
                self.say("warning: " + printed)
            return {"changed": released, "release": ""}
        if released:
            return {"failed": True, "changed": True, "release": "", "rc": code, "msg": "the node is released, but counts as down until it is healthy: " + printed}
        cure = "" if "run: replictl" in printed else "\nIf this play still holds it, " + self.cure
        return {"failed": True, "rc": code, "msg": "the node is not released: " + printed + cure}

    def call(self, command):
        """Runs repliagent, and returns its exit code and its messages. An exit code of None means that the call must be repeated."""
        left = self.deadline - time.monotonic()
        last = left <= 2 * self.seconds or "--no-wait" in command  # the last call needs time to connect and to withdraw the request
        argv = ["repliagent"] + command + self.flags + ["--timeout", "0" if left == math.inf or not last else "%ds" % max(1, math.ceil(left))]
        if not last:
            argv = ["timeout", "-s", "KILL", str(self.seconds)] + argv
        self.seconds = min(2 * self.seconds, LONGEST_CALL)
        result = self._execute_module("ansible.legacy.command", {"argv": argv}, task_vars=self.task_vars)
        code = result.get("rc") or (1 if result.get("failed") else 0)
        lines = [re.sub(r"^repliagent: ", "", line) for line in result.get("stderr", "").splitlines()]
        again = not last and code in KILLED
        for line in lines:
            if line.startswith("warning") or again and line == lines[-1]:
                self.say(line)
        if not again:
            lines = [line for line in lines if not line.startswith("waiting")]  # the error message already includes the last "waiting" line
        return None if again else code, "\n".join(lines) or result.get("msg", "")

    def say(self, text):
        if text != self.said:
            Display().display("%s: %s" % (self.host, text), stderr=True)  # the standard output may be JSON
        self.said = text
