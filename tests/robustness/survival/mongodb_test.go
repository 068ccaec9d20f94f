//go:build outside

package survival

import (
	"encoding/base64"
	"encoding/binary"
	"fmt"

	"go.mongodb.org/mongo-driver/v2/bson"
)

// mongo returns a script that runs a command in the database admin, and prints the response in BSON. The machines have no client.
func mongo(command string) string {
	var document bson.Raw
	if err := bson.UnmarshalExtJSON([]byte(`{`+command+`, "$db": "admin"}`), false, &document); err != nil {
		panic(err)
	}
	const header, opMsg = 21, 2013 // the header ends with the flags, and with the kind of the only section
	message := make([]byte, header)
	binary.LittleEndian.PutUint32(message, uint32(header+len(document)))
	binary.LittleEndian.PutUint32(message[12:], opMsg)
	return fmt.Sprintf(`(exec 3<>/dev/tcp/127.0.0.1/27017; base64 -d <<<%s >&3; size=$(head -c 4 <&3 | od -An -tu4); head -c $((size - 4)) <&3 | tail -c +%d)`,
		base64.StdEncoding.EncodeToString(append(message, document...)), header-3)
}

// awaitPrimary prints a word if the server becomes the primary.
var awaitPrimary = "for try in {1..30}; do if " + mongo(`"hello": 1`) + " | grep -aq electionId; then echo primary; break; fi; sleep 0.5; done"

var mongodbTrials = group{"mongodb", mongodb, []trial{
	{name: "a fork under a unit that expects none", twin: "add $GF processManagement: '  fork: false'", fault: "sed -i 's/fork: false/fork: true/' $GF", names: "to the background", certain: true},
	{name: "too little virtual memory", twin: "dropin mongod LimitAS=100G", fault: "dropin mongod LimitAS=200M", names: "LimitAS"},
	{name: "a tab", twin: `add $GF $'# a\tcomment'`, fault: `add $GF operationProfiling: $'\tslowOpThresholdMs: 50'`, names: "tab", certain: true},
	{name: "an unknown option", twin: "sed -i 's/port: 27017/port: \"27017\"/' $GF", fault: "add $GF '  listen: 127.0.0.1'", names: "does not know", certain: true},
	{name: "an invalid value", twin: "add $GF '  ipv6: false'", fault: "add $GF '  bindIpAll: yes'", names: "invalid value", certain: true},
	{name: "options that conflict", twin: "sed -i '/logAppend/a\\  # logRotate: reopen' $GF", fault: "sed -i '/logAppend/d; s/# logRotate/logRotate/' $GF", names: "without systemLog.logAppend", certain: true},
	{name: "another layout", twin: `sed -i '/dbPath/a\  directoryPerDB: false' $GF`, fault: "sed -i 's/PerDB: false/PerDB: true/' $GF", names: "would not open its data", certain: true},
	{name: "a deleted table", twin: "rm -f /var/lib/mongodb/{storage.bson,journal/*Preplog*}", fault: "rm /var/lib/mongodb/sizeStorer.wt", names: "sizeStorer.wt", certain: true},
	{name: "a key file without a key", setUp: "(umask 077; openssl rand -base64 700 >/srv/key); chown mongodb /srv/key; add $GF security: '  keyFile: /srv/key' '  transitionToAuth: true'",
		twin: "echo '- one+key' >/srv/key", fault: "echo my-secret >/srv/key", names: "no valid key", certain: true},
	{name: "a parameter set at run time", names: "cursorTimeoutMillis", state: mongo(`"getParameter": 1, "cursorTimeoutMillis": 1`) + " | base64",
		twin: mongo(`"setParameter": 1, "cursorTimeoutMillis": 300000`) + "; " + mongo(`"profile": 0, "slowms": 250`) +
			"; add $GF setParameter: '  cursorTimeoutMillis: 300000' operationProfiling: '  slowOpThresholdMs: 250'",
		fault: mongo(`"setParameter": 1, "cursorTimeoutMillis": 5000`) + "; touch $GF"},
	{name: "the member's own name", names: "does not resolve", state: awaitPrimary, certain: true,
		setUp: "add /etc/hosts '127.0.0.1 db-old'; add $GF replication: '  replSetName: rs' '  oplogSizeMB: 10'; systemctl restart mongod; until mongo_data; do sleep 0.5; done; " +
			mongo(`"replSetInitiate": {"_id": "rs", "members": [{"_id": 0, "host": "db-old:27017"}]}`) + "; " + awaitPrimary,
		twin: "add /etc/hosts '127.0.0.1 db-new'; " + awaitPrimary, fault: awaitPrimary + "; sed -i /db-old/d /etc/hosts; sleep 6"}, // Go reads that file at most every 5 s
	{name: "an empty section", twin: "add $GF replication: '  replSetName:' '#security:'", fault: "sed -i 's/^#security/security/' $GF", names: "with nothing in it", certain: true},
	{name: "a mistyped option", twin: "add $GF '  ipv6: false'", fault: "add $GF '  bindIpp: 127.0.0.1'", names: "Write net.bindIp", certain: true},
	{name: "another data directory", twin: "touch $GF", fault: "install -d -o mongodb /srv/new; sed -i 's|/var/lib/mongodb|/srv/new|' $GF", names: "storage.dbPath", certain: true},
	{name: "the lock's owner", twin: "chgrp -R root /var/lib/mongodb", fault: "chown root /var/lib/mongodb/WiredTiger.lock", names: "WiredTiger.lock", certain: true},
	{name: "the data directory's owner", setUp: `sed -i '/dbPath/a\  syncPeriodSecs: 600' $GF`, // the next checkpoint would end the running server
		twin: "chmod 775 /var/lib/mongodb", fault: "chown root:root /var/lib/mongodb", names: "may not work in", certain: true},
	{name: "the catalog's owner", twin: "touch /var/lib/mongodb/notes.txt", fault: "chown root /var/lib/mongodb/WiredTiger.wt", names: "WiredTiger.wt", certain: true},
	{name: "a socket of root", twin: "touch /tmp/mongodb-27018.sock", fault: "chown root /tmp/mongodb-27017.sock", names: "Unix socket", certain: true},
	{name: "the key file's mode", setUp: "(umask 077; openssl rand -hex 20 >/srv/key); chown mongodb /srv/key; add $GF security: '  keyFile: /srv/key' '  transitionToAuth: true'",
		twin: "chmod 400 /srv/key", fault: "chmod 440 /srv/key", names: "security.keyFile", certain: true},
	{name: "the log's directory", twin: "rm /var/log/mongodb/*", fault: "rm -r /var/log/mongodb", names: "systemLog.path", certain: true},
	{name: "a key of another certificate", setUp: mongoTLS, twin: renew, fault: mismatch, names: "does not belong", certain: true},
	{name: "an expired certificate", setUp: mongoTLS, twin: "expire b", fault: "expire a", names: "expired on", certain: true},
	{name: "an address", setUp: "vip add; add /etc/rc.local 'ip address add 10.99.0.5/32 dev lo'; sed -i 's/bindIp: .*/&,10.99.0.5/' $GF", twin: "vip del; vip add", fault: "vip del",
		names: "10.99.0.5", certain: true},
	{name: "a directory under /run", setUp: "install -d -o mongodb /run/db; add $GF processManagement: '  pidFilePath: /run/db/pid'", twin: "add /etc/tmpfiles.d/db.conf 'd /run/db 0755 mongodb'",
		fault: "rm -r /etc/tmpfiles.d/db.conf /run/db; install -d -o mongodb /run/db; systemctl restart mongod", names: "a reboot removes", reboots: true},
	{name: "ip_nonlocal_bind", setUp: "sysctl -q net.ipv4.ip_nonlocal_bind=1; sed -i 's/bindIp: .*/&,10.99.0.5/' $GF", twin: "add /etc/sysctl.d/db.conf net.ipv4.ip_nonlocal_bind=1",
		fault: "rm /etc/sysctl.d/db.conf", names: "ip_nonlocal_bind", reboots: true},
}}
