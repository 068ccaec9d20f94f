package etcd

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/needs"
)

// edits has flags and variables, or lines of a file, with a part of their refusal. A test on real servers checks each row.
var edits = []struct{ words, text, refusal string }{
	{"--heartbeat-interval 200 --quota-backend-bytes -1 --auto-compaction-retention=1h --pre-vote ETCD_NO_SUCH_THING=1", "", ""},
	{"--cipher-suites=TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305,TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256 --log-level=info", "", ""},
	{"", "max-wals: 5\nmax-wals: 6\npre-vote: yes\nquota-backend-bytes: 8e9\nauto-compaction-retention: '1'\nlog-outputs: [stderr]\nno-such-thing: 1", ""},
	{"--snapshot-cuont=5", "", "does not know"},
	{"--experimental-nothing-at-all", "", "does not know"},
	{"--pre-vote true", "", "belongs to no flag"},
	{"--max-wals=5 ETCD_MAX_WALS=5", "", "a flag sets the same"},
	{"ETCD_QUOTA_BACKEND_BYTES=8G", "", "invalid value"},
	{"ETCD_PRE_VOTE=yes", "", "invalid value"},
	{"--grpc-keepalive-timeout=20", "", "invalid value"},
	{"--auto-compaction-retention=1d", "", "invalid value"},
	{"--auto-compaction-mode=daily", "", "invalid value"},
	{"--initial-cluster-state=exists", "", "invalid value"},
	{"--log-level=trace", "", "invalid value"},
	{"--cipher-suites=ECDHE-RSA-AES128-GCM-SHA256", "", "invalid value"},
	{"--initial-advertise-peer-urls=http://127.0.0.1:2380/", "", "invalid value"},
	{"", "max-wals: '5'", "invalid value"},
	{"", "pre-vote: 'true'", "invalid value"},
	{"", "auto-compaction-retention: 1", "invalid value"},
	{"", "grpc-keepalive-timeout: 20s", "invalid value"},
	{"", "log-outputs: stderr", "invalid value"},
	{"", "max-wals: 5\n x: 1", "not valid YAML"},
	{"--heartbeat-interval=250", "", "5 times"},
	{"", "election-timeout: 50001", "5 times"},
	{"--initial-cluster=default=http://127.0.0.1:2380 --discovery-srv=example.invalid", "", "together with discovery"},
	{"--listen-metrics-urls=https://127.0.0.1:0", "", "without cert-file"},
}

func TestSettingsThatEtcdRejectsAreACertainFault(t *testing.T) {
	next := program{version: "3.5.0", lacks: func(names []string) []string {
		return slices.DeleteFunc(names, func(name string) bool { _, has := defaults[name]; return has })
	}}
	more := []struct{ words, text, refusal string }{
		{"--listen-client-urls=http://0.0.0.0:2379", "", "without advertise-client-urls"},
		{"--listen-peer-urls=https://0.0.0.0:2380", "", "without peer-cert-file"},
		{"--listen-peer-urls=https://0.0.0.0:2380 --peer-auto-tls", "", ""},
		{"--listen-peer-urls=http://0.0.0.0:2379", "", "the port of listen-client-urls"},
	}
	for _, c := range slices.Concat(edits, more) {
		o, got := optionsOf(t, c.words, c.text), ""
		faults := o.faults(&options{}, next)
		if o.fault != nil {
			faults = append(faults, *o.fault)
		}
		for _, f := range faults {
			got += map[bool]string{true: f.Cause}[f.Fatal]
		}
		if !strings.Contains(got, c.refusal) || c.refusal == "" && got != "" {
			t.Errorf("%s%s: want %q; got %q", c.words, c.text, c.refusal, got)
		}
	}
}

func TestANameIsFoundAcrossTheBlocksOfAFile(t *testing.T) {
	for padding := 1<<20 - 270; padding < 1<<20; padding += 10 {
		got, err := missingIn(strings.NewReader(strings.Repeat("x", padding)+"snapshot-count"), []string{"snapshot-count", "other"})
		if err != nil || !slices.Equal(got, []string{"other"}) {
			t.Errorf("after %d bytes: want only one name missing; got %q, %v", padding, got, err)
		}
	}
}

func TestAMemberMustKeepServingItsPeerURL(t *testing.T) {
	const usual = "http://10.0.0.1:2380"
	local := func(host string) []netip.Addr {
		return map[string][]netip.Addr{"0.0.0.0": {netip.IPv4Unspecified()}, "localhost": {netip.MustParseAddr("127.0.0.1")}, "10.0.0.1": {netip.MustParseAddr("10.0.0.1")}}[host]
	}
	for _, c := range []struct {
		listed, next string
		loses        bool
	}{
		{usual, "http://0.0.0.0:2380", false}, {usual, usual + ",https://10.0.0.1:2381", false},
		{usual, "http://localhost:2380", true}, {usual, "https://10.0.0.1:2380", true}, {usual, "http://10.0.0.1:2381", true},
		{"https://10.0.0.1:2380", "https://10.0.0.1:2380", false}, // after etcdctl member update
		{"http://proxy:80", "http://10.0.0.1:2381", false},
	} {
		next, now := optionsOf(t, "--listen-peer-urls="+c.next, ""), optionsOf(t, "--listen-peer-urls="+usual, "")
		if got := next.losesPeerURL(now, []string{c.listed}, []netip.AddrPort{netip.MustParseAddrPort("10.0.0.1:2380")}, local); got != c.loses {
			t.Errorf("%+v: got %t", c, got)
		}
	}
}

func TestAQuotaMustNotFallBelowTheDatabase(t *testing.T) {
	for _, c := range []struct {
		now, next string
		harms     int
	}{{"8000000000", "0", 1}, {"8000000000", "2500000000", 1}, {"8000000000", "4000000000", 0}, {"8000000000", "-1", 0}, {"0", "2500000000", 0}} {
		var f driver.Facts
		f.Attributes = map[string]any{"db_bytes": int64(3e9)}
		if got := new(etcd).judgeAgreements(t.Context(), new(needs.Process), f, optionsOf(t, "--"+quota+"="+c.now, ""), optionsOf(t, "--"+quota+"="+c.next, "")); len(got) != c.harms {
			t.Errorf("%+v: got %+v", c, got)
		}
	}
}

func TestALagSaysWhetherReceivingOrApplyingIsBehind(t *testing.T) {
	for committed, want := range map[uint64]string{10: "not received", 95: "yet to apply"} {
		if got := bottleneck(&pb.StatusResponse{RaftIndex: committed, RaftAppliedIndex: 10}, &pb.StatusResponse{RaftIndex: 100}); !strings.Contains(got, want) {
			t.Errorf("with %d entries: want %q; got %q", committed, want, got)
		}
	}
}
