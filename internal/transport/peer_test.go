package transport_test

import (
	"crypto/x509"
	"errors"
	"net/url"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/internal/transport"
)

func TestACertificateNamesAtMostOnePeer(t *testing.T) {
	core := transport.Peer{Installation: "prod", Controller: "core-1"}
	node := transport.Peer{Installation: "prod", Cluster: "orders", Node: "redis-1"}
	cases := map[string]transport.Peer{ // keyed by the certificate's names; a name with a scheme is a URI
		"spiffe://prod/controller/core-1":                                                  core,
		"spiffe://prod/node/orders/redis-1":                                                node,
		"spiffe://prod/node/Orders_1/Redis.1.example":                                      {Installation: "prod", Cluster: "Orders_1", Node: "Redis.1.example"},
		"core-1.controller.prod":                                                           core,
		"core-1 core-1.example.com core-1.controller.prod":                                 core,
		"redis-1.orders.node.prod":                                                         node,
		"spiffe://prod/node/orders/redis-1 https://redis-1:16018 redis-2.orders.node.prod": node,
		"core-1.example.com":                                                               {},
		"Core-1.controller.prod":                                                           {}, // rejected, because DNS names ignore case and this name would match core-1
		"a.redis-1.orders.node.prod":                                                       {},
		"redis-1.orders.node.prod.example.com":                                             {},
		"core-1.controller.prod core-2.controller.prod":                                    {},
		"spiffe://prod/controller/core-1 spiffe://prod/node/orders/redis-1":                {},
		"spiffe://other.example/ns/db core-1.controller.prod":                              {},
		"spiffe://prod/controller/core-1/x":                                                {},
		"spiffe://prod/controller/":                                                        {},
		"spiffe://prod/controller/..":                                                      {},
		"spiffe://prod/node/orders/":                                                       {},
		"spiffe://prod/node/a%2Fb/c":                                                       {},
		"spiffe://prod:1/controller/core-1":                                                {},
		"spiffe://user@prod/controller/core-1":                                             {},
		"spiffe://prod/controller/core-1?x":                                                {},
		"spiffe://prod/controller/core-1#x":                                                {},
		"spiffe:///controller/core-1":                                                      {},
		"https://prod/controller/core-1":                                                   {},
		"spiffe://PROD/controller/core-1":                                                  {},
		"":                                                                                 {},
	}
	for names, want := range cases {
		certificate := &x509.Certificate{}
		for name := range strings.FieldsSeq(names) {
			if !strings.Contains(name, ":") {
				certificate.DNSNames = append(certificate.DNSNames, name)
				continue
			}
			uri, err := url.Parse(name)
			if err != nil {
				t.Fatal(err)
			}
			certificate.URIs = append(certificate.URIs, uri)
		}
		got, err := transport.PeerIn(certificate)
		if got != want || errors.Is(err, transport.ErrNoPeer) != (want == transport.Peer{}) {
			t.Errorf("%q: %+v, %v", names, got, err)
		}
	}
}

func FuzzThePeerOfACertificateHasTheNameThatItWasFoundBy(f *testing.F) {
	for _, name := range []string{"spiffe://prod/controller/core-1", "spiffe://prod/node/a/b", "a.b.node.prod", "a.controller.prod", "", "..node."} {
		f.Add(name)
	}
	f.Fuzz(func(t *testing.T, name string) {
		certificate := &x509.Certificate{DNSNames: []string{name}}
		if peer, err := transport.PeerIn(certificate); err == nil && (peer.DNSName() != name || peer.Check() != nil) {
			t.Errorf("%q is the DNS name of %+v", name, peer)
		}
		uri, err := url.Parse(name)
		if err != nil {
			return
		}
		certificate = &x509.Certificate{URIs: []*url.URL{uri}}
		if peer, err := transport.PeerIn(certificate); err == nil && (peer.URI().String() != uri.String() || peer.Check() != nil) {
			t.Errorf("%q is the URI of %+v", name, peer)
		}
	})
}
