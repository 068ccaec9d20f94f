package config_test

import (
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/internal/config"
)

func TestAnAgentWithoutAPortNeedsReplicasThatItCanTrust(t *testing.T) {
	const (
		none   = "api: {listen: none}\n"
		local  = "replicas: [http://127.0.0.1:16016]\n"
		files  = "tls: {cert_file: /a.crt, key_file: /a.key, ca_file: /ca.crt"
		anyone = "replicas: the agent would run commands for whoever answers at "
	)
	for _, c := range []struct{ name, text, want string }{
		{"TLS", none + "replicas: [https://core-1:16016]\n" + files + "}\n", ""},
		{"loopback", none + local, ""},
		{"a trusted network", "api: {listen: none, insecure: true}\nreplicas: [http://core-1:16016]\n", ""},
		{"no replicas", none, "the.yaml:2:7: api.listen: is none, so the agent needs replicore processes to connect to"},
		{"etcd", none + local + "etcd: {endpoints: [http://a:1]}\n", "the.yaml:4:8: etcd.endpoints: an agent with api.listen: none registers through the replicore processes"},
		{"an address", "api: {listen: none, advertise: http://a:1}\n" + local, "the.yaml:2:21: api.advertise: an agent with api.listen: none has no address"},
		{"no TLS", none + "replicas: [http://127.0.0.1:16016, http://core-2:16016]\n", "the.yaml:3:1: " + anyone + "http://core-2:16016"},
		{"optional TLS", none + "replicas: [https://core-1:16016]\n" + files + ", mode: optional}\n", anyone + "https://core-1:16016"},
		{"a replica without TLS", none + "replicas: [http://core-1:16016]\n" + files + "}\n", "does not use TLS, but the tls section is set; write https://core-1:16016"},
		{"tls was forgotten", none + "replicas: [https://core-1:16016]\n", "needs TLS; set tls.cert_file"},
		{"another case", "api: {listen: None}\nreplicas: [http://127.0.0.1:16016]\n", "write none, or"},
	} {
		t.Run(c.name, func(t *testing.T) {
			agent, err := config.LoadAgent(write(t, "node: {id: a, cluster: b}\n"+c.text), nil)
			switch {
			case c.want == "" && (err != nil || agent.API.Advertise != ""):
				t.Errorf("got %v, and the address %q", err, agent.API.Advertise)
			case c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "\n")):
				t.Errorf("got %v\nwant one problem, with %q", err, c.want)
			}
		})
	}
}
