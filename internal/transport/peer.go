package transport

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"strings"
)

// Peer is the identity in a certificate: a replica of the control plane, or the agent of a node. The certificate states it in one
// subject alternative name, either a URI or a DNS name:
//
//	spiffe://<installation>/controller/<name>            <name>.controller.<installation>
//	spiffe://<installation>/node/<cluster>/<node>        <node>.<cluster>.node.<installation>
//
// DNS names are case-insensitive, and use dots as separators. The DNS form is therefore available only if all IDs are lower-case
// DNS labels.
type Peer struct {
	Installation  string // the installation's name, not its ID in the store
	Controller    string // "" for a node
	Cluster, Node string // "" for a controller
}

// IsController reports whether the peer is a replica of the control plane.
func (p Peer) IsController() bool { return p.Controller != "" }

// URI is the name of the peer in its certificate.
func (p Peer) URI() *url.URL {
	path := "/node/" + p.Cluster + "/" + p.Node
	if p.IsController() {
		path = "/controller/" + p.Controller
	}
	return &url.URL{Scheme: "spiffe", Host: p.Installation, Path: path}
}

// DNSName returns the DNS form of the peer's name, or "" if its IDs are not valid DNS labels.
func (p Peer) DNSName() string {
	labels := []string{p.Node, p.Cluster, "node", p.Installation}
	if p.IsController() {
		labels = []string{p.Controller, "controller", p.Installation}
	}
	for _, label := range labels {
		if !dnsLabel.MatchString(label) {
			return ""
		}
	}
	return strings.Join(labels, ".")
}

func (p Peer) String() string {
	if p.IsController() {
		return fmt.Sprintf("replicore process %s of %s", p.Controller, p.Installation)
	}
	return fmt.Sprintf("node %s of cluster %s of %s", p.Node, p.Cluster, p.Installation)
}

// Check returns an error if the peer's names cannot be used in a certificate.
func (p Peer) Check() error {
	if !validInstallation.MatchString(p.Installation) {
		return fmt.Errorf("%+q is not a valid name of an installation; use lower-case letters, digits, '-' and '.'", p.Installation)
	}
	ids := []string{p.Cluster, p.Node}
	if p.IsController() {
		ids = []string{p.Controller}
	}
	for _, id := range ids {
		if id == "." || id == ".." || !validID.MatchString(id) {
			return fmt.Errorf("%+q is not a valid name; use at most 253 letters (a to z), digits, '.', '_' and '-'", id)
		}
	}
	return nil
}

var (
	dnsLabel          = regexp.MustCompile(`^[a-z0-9]([a-z0-9_-]{0,61}[a-z0-9])?$`)
	validInstallation = regexp.MustCompile(`^[a-z0-9]([a-z0-9.-]{0,251}[a-z0-9])?$`)
	validID           = regexp.MustCompile(`^[A-Za-z0-9._-]{1,253}$`)
)

// ErrNoPeer means that a certificate names no peer, or several.
var ErrNoPeer = errors.New("the certificate does not identify a replicore process or node")

// PeerIn returns the peer that a certificate names, or ErrNoPeer. It does not verify the certificate.
func PeerIn(certificate *x509.Certificate) (Peer, error) {
	var found []Peer
	for _, uri := range certificate.URIs {
		if peer, ok := peerOfURI(uri); ok {
			found = append(found, peer)
		}
	}
	for _, name := range certificate.DNSNames {
		if peer, ok := peerOfDNSName(name); ok && len(certificate.URIs) == 0 {
			found = append(found, peer)
		}
	}
	switch len(found) {
	case 0:
		return Peer{}, fmt.Errorf("%w: it needs the URI spiffe://INSTALLATION/controller/NAME or spiffe://INSTALLATION/node/CLUSTER/NODE "+
			"among its subject alternative names", ErrNoPeer)
	case 1:
		return found[0], nil
	}
	return Peer{}, fmt.Errorf("%w: it names %s and %s", ErrNoPeer, found[0], found[1])
}

func peerOfURI(uri *url.URL) (Peer, bool) {
	peer := Peer{Installation: uri.Host}
	switch parts := strings.Split(uri.Path, "/"); {
	case len(parts) == 3 && parts[1] == "controller":
		peer.Controller = parts[2]
	case len(parts) == 4 && parts[1] == "node":
		peer.Cluster, peer.Node = parts[2], parts[3]
	}
	return peer, peer.Check() == nil && peer.URI().String() == uri.String()
}

func peerOfDNSName(name string) (Peer, bool) {
	var peer Peer
	switch labels := strings.Split(name, "."); {
	case len(labels) == 3 && labels[1] == "controller":
		peer = Peer{Controller: labels[0], Installation: labels[2]}
	case len(labels) == 4 && labels[2] == "node":
		peer = Peer{Node: labels[0], Cluster: labels[1], Installation: labels[3]}
	}
	return peer, peer.Check() == nil && peer.DNSName() == name
}

// CertificatesOf returns the certificate chain that the request's client presented, leaf first. It returns nil without TLS, and in
// handler tests.
func CertificatesOf(ctx context.Context) []*x509.Certificate {
	if conn, ok := ctx.Value(clientConnKey{}).(*clientConn); ok {
		return conn.certificates()
	}
	return nil
}

type peerKey struct{}

// PeerOf returns the authenticated peer from the context of a Server's request. It returns false if the client presented no valid
// certificate.
func PeerOf(ctx context.Context) (Peer, bool) {
	peer, ok := ctx.Value(peerKey{}).(Peer)
	return peer, ok
}

// WithPeer returns a context for which PeerOf returns peer. Server calls it for authenticated connections, and handler tests call
// it directly.
func WithPeer(ctx context.Context, peer Peer) context.Context {
	return context.WithValue(ctx, peerKey{}, peer)
}
