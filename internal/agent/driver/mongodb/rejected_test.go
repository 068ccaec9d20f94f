package mongodb

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/flatyaml"
	"github.com/replicante-io/playbooks/internal/agent/needs"
	"github.com/replicante-io/playbooks/record"
)

const withTLS = "net.tls: {certificateKeyFile: $PEM, CAFile: $CA, mode: "

// edits has lines for the file of a standalone server, with a part of their refusal. A test on real servers checks each row.
var edits = []struct{ text, refusal string }{
	{"net: {ipv6: false}\nnet: {wireObjectCheck: true}", ""},
	{"security: {authorization: Enabled}", ""},
	{"setParameter:", "with nothing in it"},
	{"setParameter: {notablescan: 1, cursorTimeoutMillis: '5000'}", ""},
	{"replication: {replSetName: rs}\nsecurity: {authorization: enabled, keyFile: $KEY}", ""},
	{"net.compression.compressors: zstd,snappy\noperationProfiling: {mode: off}", ""},
	{withTLS + "preferTLS}\nsecurity: {clusterAuthMode: x509}", ""},
	{"net.ssl: {mode: allowSSL, PEMKeyFile: $PEM, CAFile: $CA}", ""},
	{"setParameter: {automationServiceDescriptor: x}", ""},
	{"net: {listen: x}", "does not know"},
	{"auth: true", "does not know"},
	{"nothing:", "does not know"},
	{"auditLog: {destination: syslog}", "does not know"},
	{"setParameter: {failIndexKeyTooLong: false}", "does not know"},
	{"setParameter: {tlsMode: preferTLS}", "only a command"},
	{"setParameter: {notablescan: yes}", "invalid value"},
	{"setParameter: {cursorTimeoutMillis: 10m}", "invalid value"},
	{"setParameter: {notablescan: true}\nsetParameter: {cursorTimeoutMillis: 5000}", "repeats the section"},
	{"net: {ipv6: True}", "invalid value"},
	{"net: {bindIp: [127.0.0.1]}", "invalid value"},
	{"net: {maxIncomingConnections: 4}", "invalid value"},
	{"net.compression.compressors: zstd,gzip", "invalid value"},
	{"security: {authorization: true}", "invalid value"},
	{"storage.wiredTiger.engineConfig.cacheSizeGB: 2G", "invalid value"},
	{"storage.wiredTiger.engineConfig.cacheSizeGB: 0.1", "invalid value"},
	{withTLS + "requireSSL}", "invalid value"},
	{"net: {ipv6: false}\nnet.ipv6: false", "repeats a key"},
	{"security:\n authorization: enabled\n  keyFile: x", "not valid YAML"},
	{"security:\n    authorization: enabled\n  keyFile: x", "not valid YAML"},
	{"net:\n  ipv6: false\n<<<<<<< HEAD\nsecurity: {}", "not valid YAML"},
	{"replication: {replSetName: rs}\nsecurity: {authorization: enabled}", "without security.keyFile"},
	{"security: {transitionToAuth: true}", "without security.keyFile"},
	{"security: {clusterAuthMode: keyFile}", "without security.keyFile"},
	{withTLS + "allowTLS}\nsecurity: {clusterAuthMode: x509}", "with this net.tls.mode"},
	{"net.tls: {mode: allowTLS, CAFile: $CA}", "without net.tls.certificateKeyFile"},
	{"net.tls: {mode: allowTLS, certificateKeyFile: $PEM}", "net.tls.CAFile"},
	{withTLS + "disabled}", "its mode is disabled"},
	{"systemLog: {logRotate: reopen}", "without systemLog.logAppend"},
	{"systemLog: {destination: file}", "without systemLog.path"},
	{"systemLog: {path: /dev/null}", "unless systemLog.destination"},
	{"processManagement: {fork: true}", "without systemLog.destination"},
	{"sharding: {clusterRole: shardsvr}", "without replication.replSetName"},
	{"replication: {replSetName: rs, enableMajorityReadConcern: false}", "the value false"},
	{"storage: {engine: mmapv1}", "another value than wiredTiger"},
}

func refusalOf(t *testing.T, text string, b build) (causes string) {
	o := optionsOf(t, text)
	faults := o.rejected(running{parameters: bson.M{"notablescan": false, "cursorTimeoutMillis": int64(1)}}, b)
	if o.fault != nil {
		faults = append(faults, *o.fault)
	}
	for _, f := range faults {
		causes += map[bool]string{false: "maybe "}[f.Fatal] + f.Cause
	}
	return causes
}

func TestAFileThatTheServerRejectsIsACertainFault(t *testing.T) {
	for _, c := range edits {
		got := refusalOf(t, strings.ReplaceAll(c.text, "$", "/"), build{release: at("7.0.34"), community: true})
		if !strings.Contains(got, c.refusal) || strings.Contains(got, "maybe") || c.refusal == "" && got != "" {
			t.Errorf("%q: want %q; got %q", c.text, c.refusal, got)
		}
	}
}

func TestAnOptionThatAnotherProgramMayHaveRefusesNothing(t *testing.T) {
	for _, b := range []build{{release: at("7.0.34")}, {release: at("9.0.1"), community: true}, {release: at("7.0.34"), community: true, replaced: true}} {
		if got := refusalOf(t, "net: {listen: x}", b); !strings.HasPrefix(got, "maybe") {
			t.Errorf("%+v: want a warning; got %q", b, got)
		}
	}
	for text, b := range map[string]build{"auditLog: {destination: syslog}": {release: at("7.0.34")}, "__exec: cat x\ntype: yaml": {release: at("7.0.34"), community: true},
		"storage.journal.enabled: true": {release: at("6.0.16"), community: true}} {
		if got := refusalOf(t, text, b); got != "" {
			t.Errorf("%q: want no fault; got %q", text, got)
		}
	}
}

func TestOnlyAMistypedOrRemovedFlagIsAFault(t *testing.T) {
	for flag, want := range map[string]int{"--smallfiles": 1, "--nojournal": 1, "--bind-ip=::1": 1, "--notablescan": 0, "--sslMode=allowSSL": 0, "--quiet": 0} {
		if got := unknownFlags(&needs.Process{Next: needs.Launch{Args: []string{flag}}}, build{release: at("7.0.34")}); len(got) != want {
			t.Errorf("%s: want %d faults; got %+v", flag, want, got)
		}
	}
}

func startedWith(t *testing.T, text string) running {
	r := running{options: map[string]runningOption{}, parameters: bson.M{}, live: settings{}}
	values, _ := flatyaml.Parse("", []byte(text))
	for name, value := range values {
		r.options[name] = runningOption{value.Text, true}
	}
	return r
}

func TestAChangeAgainstTheDataOrTheMembersIsAHarm(t *testing.T) {
	const set, key, optional = "replication.replSetName: rs\n", "security.keyFile: /key\n", "security.transitionToAuth: true\n"
	alone, empty := func(t *transit) { t.facts.Members, t.facts.HandOverMode = t.facts.Members[:1], driver.Alone }, func(t *transit) { t.keepsData = false }
	for _, c := range []struct {
		now, next string
		change    func(*transit)
		want      string
	}{
		{set, set + "storage.directoryPerDB: true", nil, "against_data storage.directoryPerDB"},
		{set + "storage.directoryPerDB: true", set, alone, "against_data storage.directoryPerDB"},
		{set, set + "storage.directoryPerDB: true", empty, ""},
		{set, set + "storage: {directoryPerDB: false, engine: wiredTiger}\nnet.port: 27017", nil, ""},
		{set, set + "sharding.clusterRole: configsvr\nnet.port: 27017", nil, "against_data sharding.clusterRole"},
		{set, set + "sharding.clusterRole: shardsvr\nnet.port: 27017", nil, ""},
		{set, set + "sharding.clusterRole: shardsvr", nil, "against_members net.port"},
		{set, "replication.replSetName: other", nil, "against_members replication.replSetName"},
		{set, "replication.replSetName: other", alone, "against_data replication.replSetName"},
		{set, "replication.replSetName: other", func(t *transit) { t.facts.Status = wire.StatusUnhealthy }, ""},
		{"replication.replSet: rs/db-2", set, nil, ""},
		{set, "", nil, "against_members replication.replSetName"},
		{set, "", alone, ""},
		{set, set + "net.port: 27018", func(t *transit) { t.facts.MemberID = "db-1:30000" }, ""},
		{set, set + key, nil, "against_members security.keyFile"},
		{set, set + key, alone, ""},
		{set, set + key + optional, nil, ""},
		{set + key + optional, set + key, nil, ""},
		{set + key, set, nil, "against_members security.keyFile"},
		{set + key, set + key + "security.clusterAuthMode: sendKeyFile", nil, ""},
		{set + key, set + "security.clusterAuthMode: x509", nil, "against_members security.clusterAuthMode"},
		{set, set + "net.tls.mode: allowTLS", nil, ""},
		{set, set + "net.tls.mode: preferTLS", nil, "against_members net.tls.mode"},
		{set + "net.ssl.mode: requireSSL", set + "net.tls.mode: requireTLS", nil, ""},
		{set + "net.tls.mode: allowTLS", set + "net.tls.mode: requireTLS", nil, "against_members net.tls.mode"},
		{set + "net.tls.mode: allowTLS", set + "net.tls.mode: requireTLS", func(t *transit) { t.now.live["net.tls.mode"] = "requireTLS" }, ""},
		{set + "net.tls.mode: allowTLS", set + "net.tls.mode: requireTLS", func(t *transit) { t.now.parameters = nil }, ""},
		{set + "net.tls.mode: allowTLS", set + "net.tls.mode: allowTLS", func(t *transit) { t.now.live["net.tls.mode"] = "requireTLS" }, "against_members net.tls.mode"},
	} {
		o := optionsOf(t, c.next)
		tr := transit{options: o, now: startedWith(t, c.now), next: o.settings(), keepsData: true}
		tr.facts.Status, tr.facts.MemberID, tr.facts.Members = wire.StatusHealthy, "db-1:27017", make([]record.Member, 3)
		if c.change != nil {
			c.change(&tr)
		}
		var got []string
		for _, h := range tr.harms() {
			got = append(got, string(h.Kind), h.Setting)
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("from %q to %q: want %q; got %q", c.now, c.next, c.want, got)
		}
	}
}

func TestAChangeAtRunTimeCountsOnlyIfItIsNotSaved(t *testing.T) {
	const timeout, slow = "setParameter.cursorTimeoutMillis", "operationProfiling.slowOpThresholdMs"
	for _, c := range []struct {
		next     string
		live     settings
		commands int64
		want     string
	}{
		{"", settings{timeout: "600000", slow: "100"}, 0, ""},
		{timeout + ": 5\n" + slow + ": 250", settings{timeout: "5", slow: "250"}, 1, ""},
		{"setParameter.other: 1", settings{"setParameter.other": "true"}, 1, ""},
		{"", settings{timeout: "5", slow: "250"}, 1, slow + " 250>100 " + timeout + " 5>600000 "},
		{timeout + ": 7", settings{timeout: "5"}, 1, timeout + " 5>7 "},
		{"setParameter.logLevel: 1", settings{"setParameter.logLevel": "1", "systemLog.verbosity": "1"}, 1, ""},
		{"", settings{timeout: "5"}, 0, ""},
		{"", settings{"setParameter.other": "5"}, 1, "not checked"},
	} {
		o, now := optionsOf(t, c.next), running{live: c.live, commands: &c.commands, parameters: bson.M{}}
		var p driver.Prediction
		p.Changes = o.changes(nil)
		now.applyCommands(o, o.settings(), &p)
		got := map[bool]string{true: "not checked"}[p.NotChecked != ""]
		for _, change := range p.Changes {
			got += fmt.Sprintf("%s %s>%s ", change.Name, change.Before, change.After)
		}
		if got != c.want {
			t.Errorf("%q with %v: want %q; got %q", c.next, c.live, c.want, got)
		}
	}
}

func TestAKeyFileHasOneOrTwoKeysOfBase64(t *testing.T) {
	for text, want := range map[string]int{"": 0, "abcde": 0, "abc-defgh": 0, strings.Repeat("a", 1025): 0, "- abcdef\n- bcdefg\n- cdefgh": 0,
		"12345678\n": 1, "+bc/\nde==\n": 1, "# old\n'abcdef'": 1, "\tabcdef": 1, "- abcdef\n- 123456\n": 2} {
		if got := parseKeys([]byte(text)); len(got) != want {
			t.Errorf("%q: want %d keys; got %q", text, want, got)
		}
	}
}

func TestOnlyAFullAndShortOplogIsARisk(t *testing.T) {
	for o, want := range map[oplog]bool{{Span: 9 * time.Second, Full: true}: true, {Span: 9 * time.Second}: false, {Span: time.Hour, Full: true}: false} {
		a, _ := load(t, "secondary", func(a *answers) { a.Oplog = o })
		if f := judge(a, driver.Config{}); f.Has(record.ObstacleRisk) != want {
			t.Errorf("%+v: want a risk: %t; got %+v", o, want, f.Obstacles)
		}
	}
}

func TestALagSaysWhetherReceivingOrApplyingIsBehind(t *testing.T) {
	for _, c := range []struct {
		source  string
		waiting *int64
		want    string
	}{{mongo1, new(int64(3)), "yet to apply"}, {mongo1, new(int64(0)), "check the link"}, {"", nil, "no sync source"}} {
		a, _ := load(t, "lagging", func(a *answers) {
			a.Activity, a.Oplog.Waiting, a.View.Status.Members[2].SyncSource = activity{}, c.waiting, c.source
		})
		if got := judge(a, driver.Config{}).Reason; !strings.Contains(got, c.want) {
			t.Errorf("want %q; got %q", c.want, got)
		}
	}
}

func TestMongoDB8RefusesSomeKernels(t *testing.T) {
	for kernel, want := range map[string]bool{"6.18.9": false, "6.19": true, "6.19.0": true, "7.0.13": true, "7.0.14": false, "7.1.0": false, "": false} {
		if refusesKernel(at("8.0.4"), kernel) != want || refusesKernel(at("7.0.34"), kernel) {
			t.Errorf("Linux %s: want it refused by 8.0 alone: %t", kernel, want)
		}
	}
}
