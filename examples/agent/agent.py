#!/usr/bin/env python3
"""An agent: agent.py CLUSTER NODE ADDRESS:PORT DIRECTORY. See docs/reference/agent-protocol.md."""
import json, sqlite3, ssl, subprocess, sys, threading, time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

ACTIONS = {  # your commands, by the names that playbooks use
    "example.org/restart": "echo restarted",
    "example.org/backup": "sleep 10",
    "example.org/upgrade": "echo 'no such version' >&2; exit 3",
}
PROBE = "true"  # your command that succeeds while the datastore is healthy
RUNNING, LOST = '{"phase": "RUNNING"}', '{"phase": "FAILED", "error": {"code": "lost", "message": "the agent ended before the action"}}'

cluster, node, address, directory = sys.argv[1:]
lock, db = threading.RLock(), sqlite3.connect(directory + "/actions.db", check_same_thread=False, isolation_level=None)

def query(sql, *values):
    with lock:
        return db.execute(sql, values).fetchone()

def accept(action):
    term = int(action["metadata"]["replicante.io/term"])
    with lock:
        highest = query("SELECT max(term) FROM actions")[0] or 0
        if term < highest:
            return 412, {"reason": "stale_term", "message": f"term {term} is over", "term": highest}
        if action["kind"] not in ACTIONS:
            return 400, {"error": "there is no action " + action["kind"]}
        if query("SELECT id FROM actions WHERE id = ?", action["id"]):
            return 409, {"error": "the action was accepted before"}
        query("INSERT INTO actions VALUES (?, ?, ?, ?)", action["id"], action["kind"], term, RUNNING)  # record it before it starts
    threading.Thread(target=run, args=(action,)).start()
    return 200, {"id": action["id"]}

def run(action):
    done = subprocess.run(ACTIONS[action["kind"]], shell=True, input=json.dumps(action["args"]).encode(), capture_output=True)
    state = {"phase": "DONE", "exit_code": done.returncode, "stdout_tail": tail(done.stdout), "stderr_tail": tail(done.stderr)}
    if done.returncode != 0:
        state |= {"phase": "FAILED", "error": {"code": "exit"}}
    query("UPDATE actions SET state = ? WHERE id = ?", json.dumps(state), action["id"])

def tail(output):
    return output[-4096:].decode(errors="replace")

def look_up(action_id):
    found = query("SELECT kind, state FROM actions WHERE id = ?", action_id)
    return (200, {"id": action_id, "kind": found[0], "state": json.loads(found[1])}) if found else (404, None)

def describe():
    healthy = subprocess.run(PROBE, shell=True).returncode == 0
    return 200, {"node_id": node, "node_status": "HEALTHY" if healthy else "UNAVAILABLE", "one_probe": True}

class Handler(BaseHTTPRequestHandler):
    protocol_version, timeout = "HTTP/1.1", 120

    def parse_request(self):  # only replicas may ask: their certificates name spiffe://INSTALLATION/controller/NAME
        names = [name.split("/") for _, name in self.connection.getpeercert()["subjectAltName"]]
        return any(name[3:4] == ["controller"] for name in names) and super().parse_request()

    def do_GET(self):
        path = self.path.partition("?")[0]
        self.answer(*describe() if path == "/api/unstable/info/node" else look_up(path.removeprefix("/api/unstable/action/")))

    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        self.answer(*accept(json.loads(body)) if self.path.partition("?")[0] == "/api/unstable/action" else (404, None))

    def answer(self, status, value):
        body = json.dumps(value).encode() if value else b""
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

def register():  # the key expires 15 s after this process ends
    def etcdctl(*args):
        return subprocess.run(["etcdctl", *args], check=True, stdout=subprocess.PIPE, text=True).stdout
    while True:
        try:
            lease = etcdctl("lease", "grant", "15").split()[1]
            etcdctl("put", "--lease=" + lease, f"/replicante/clusters/{cluster}/nodes/{node}", json.dumps({"agent_url": "https://" + address}))
            while True:
                time.sleep(5)
                etcdctl("lease", "keep-alive", "--once", lease)
        except subprocess.CalledProcessError:  # etcd was down, or the lease expired: get a new lease
            time.sleep(1)

query("CREATE TABLE IF NOT EXISTS actions (id TEXT PRIMARY KEY, kind TEXT, term INT, state TEXT)")
query("UPDATE actions SET state = ? WHERE state = ?", LOST, RUNNING)
host, port = address.rsplit(":", 1)
server = ThreadingHTTPServer((host, int(port)), Handler)
tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=directory + "/ca.crt")
tls.load_cert_chain(f"{directory}/{cluster}-{node}.crt", f"{directory}/{cluster}-{node}.key")
tls.verify_mode = ssl.CERT_REQUIRED
server.socket = tls.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)  # a thread for each handshake
threading.Thread(target=register, daemon=True).start()
server.serve_forever()
