package join

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"strings"
	"unicode"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/cmd/repliagent/internal/prompt"
	"github.com/replicante-io/playbooks/internal/ca"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/internal/version"
	"github.com/replicante-io/playbooks/record"
)

// plane is a client of the control plane that issued the invitation.
type plane struct {
	*client.Client
	token    string // the invitation's token, without the root certificate's pin
	root     *x509.Certificate
	rootFile string // a temporary file that contains the root certificate
}

func (p *plane) close() { _ = os.Remove(p.rootFile) }

// wholeToken matches a token with its pin, even if the user has pasted the whole command line of the invitation.
var wholeToken = regexp.MustCompile(`\b` + access.TokenPrefix + `[\w-]{43}\.[\w-]{43}(?:[^\w-]|$)`)

// readToken returns the token, including its pin, from a flag, the environment or the user.
func (j *joiner) readToken(ctx context.Context) (text string, err error) {
	text = cmp.Or(j.Token, os.Getenv(access.InvitationVariable))
	_ = os.Unsetenv(access.InvitationVariable) // no command may inherit it; a valid name causes no error
	switch {
	case j.Token != "" && j.TokenFile != "":
		return "", errors.New("give only one of --token and --token-file")
	case j.TokenFile != "":
		text, err = prompt.ReadFile(j.TokenFile)
	case (text == "" || text == "-") && j.Interactive:
		text, err = j.AskSecret(ctx, "Token:")
	case text == "-":
		text, err = j.ReadInput()
	case text == "":
		return "", errors.New("the token is missing\n  Set " + access.InvitationVariable + ", or give --token-file.\n" +
			"  To get the complete join command, run: replictl node invite -c CLUSTER")
	}
	if err != nil {
		return "", fmt.Errorf("read the token: %w", err)
	}
	const length = len(access.TokenPrefix) + 43 + 1 + 43
	text = wholeToken.FindString(text)
	if text == "" {
		return "", fmt.Errorf("the token is incomplete\n  A token has %d characters, begins with %s and has a dot in the middle.\n"+
			"  Copy it again from the output of replictl node invite",
			length, access.TokenPrefix)
	}
	return text[:length], nil
}

// reach connects to the replicas at the URLs in args. It trusts only the root that the token pins.
func reach(ctx context.Context, args []string, token string) (*plane, error) {
	replicas, err := replicaURLs(args)
	if err != nil {
		return nil, err
	}
	p := &plane{}
	var pin string
	p.token, pin, _ = access.SplitPin(token)
	if p.root, err = FindRoot(ctx, replicas, pin); err != nil {
		return nil, err
	}
	// The root certificate goes into a temporary file, because TLS credentials are loaded from files.
	roots, err := os.CreateTemp("", "replicante-root-")
	if err != nil {
		return nil, err
	}
	p.rootFile = roots.Name()
	_, err = roots.Write(ca.EncodeCertificates(p.root))
	var trusted *transport.Credentials
	if err = errors.Join(err, roots.Close()); err == nil {
		trusted, err = transport.NewCredentials(transport.TLSFiles{CAFile: roots.Name()}, nil)
	}
	if err == nil {
		p.Client, err = client.New(client.Config{Servers: replicas, TLS: trusted, Version: version.Text(), Direct: true})
	}
	if err != nil {
		p.close()
		return nil, err
	}
	return p, nil
}

// replicaURLs splits args into URLs at commas and whitespace, including the stray CR of a pasted line. It adds the default scheme
// and port to a bare host name.
func replicaURLs(args []string) (urls []string, err error) {
	for _, text := range strings.FieldsFunc(strings.Join(args, ","), func(r rune) bool { return r == ',' || unicode.IsSpace(r) }) {
		if strings.Contains(text, access.TokenPrefix) {
			return nil, errors.New("the token is not an argument: write " + access.InvitationVariable + "=TOKEN before the command")
		}
		bare := !strings.Contains(text, "://")
		if bare {
			text = "https://" + text
		}
		u, err := url.Parse(strings.TrimRight(text, "/"))
		if err != nil || u.Scheme != "https" || u.Hostname() == "" || u.Path != "" || u.User != nil {
			return nil, fmt.Errorf("%q is not the URL of a replicore process with TLS\n  Use a URL such as https://core.example:16016", text)
		}
		if bare && u.Port() == "" {
			u.Host = net.JoinHostPort(u.Hostname(), "16016")
		}
		urls = append(urls, "https://"+u.Host)
	}
	if len(urls) == 0 {
		return nil, errors.New("the URL of the control plane is missing\n  To get the complete join command, run: replictl node invite -c CLUSTER")
	}
	return urls, nil
}

// FindRoot returns the root certificate that matches pin. It tries the replicas in order.
func FindRoot(ctx context.Context, replicas []string, pin string) (*x509.Certificate, error) {
	var failed error
	for _, replica := range replicas {
		address, err := url.Parse(replica)
		if err != nil {
			return nil, err
		}
		port := cmp.Or(address.Port(), "443")
		root, err := transport.FindRoot(ctx, net.JoinHostPort(address.Hostname(), port), func(c *x509.Certificate) bool { return ca.Pin(c) == pin })
		var network *net.OpError
		switch {
		case err == nil:
			return root, nil
		case errors.As(err, new(*net.DNSError)):
			err = fmt.Errorf("this machine cannot resolve the host name %s\n  Add the name to DNS or to /etc/hosts", address.Hostname())
		case errors.As(err, &network) && network.Op == "dial" || errors.Is(err, context.DeadlineExceeded):
			err = fmt.Errorf("%w\n  Check that replicore runs there, and that no firewall blocks port %s", err, port)
		default:
			err = fmt.Errorf("%w\n  Take the URL and the token from the same output of replictl node invite", err)
		}
		failed = errors.Join(failed, fmt.Errorf("%s: %w", replica, err))
	}
	return nil, failed
}

// ownerOf returns the node that the configured certificate was issued to. It returns the zero key if the certificate is missing or
// invalid, belongs to another installation, or belongs to a machine that has been replaced.
func (p *plane) ownerOf(ctx context.Context, files config.TLS) record.NodeKey {
	pair, err := transport.LoadKeyPair(files.CertFile, files.KeyFile)
	if err != nil {
		return record.NodeKey{}
	}
	trusted := x509.VerifyOptions{Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool()}
	trusted.Roots.AddCert(p.root)
	for _, der := range pair.Certificate[1:] {
		if above, err := x509.ParseCertificate(der); err == nil {
			trusted.Intermediates.AddCert(above)
		}
	}
	peer, err := transport.PeerIn(pair.Leaf)
	if _, untrusted := pair.Leaf.Verify(trusted); err != nil || untrusted != nil || p.isReplaced(ctx, files) {
		return record.NodeKey{}
	}
	return record.NodeKey{Cluster: peer.Cluster, Node: peer.Node}
}

// isReplaced reports whether the control plane refuses the configured certificate because its node was replaced.
func (p *plane) isReplaced(ctx context.Context, files config.TLS) bool {
	own, err := transport.NewCredentials(transport.TLSFiles{CertFile: files.CertFile, KeyFile: files.KeyFile, CAFile: p.rootFile}, nil)
	if err != nil {
		return false
	}
	asNode, err := client.New(client.Config{Servers: p.Servers, TLS: own, Version: version.Text(), Direct: true})
	if err == nil {
		_, err = asNode.WhoAmI(ctx)
	}
	var refusal *client.Error
	return errors.As(err, &refusal) && refusal.Code == "node_replaced"
}

// machineProof returns a hash that lets the control plane recognise a repeated join. Only the same machine, with the same
// invitation and directory, can reproduce the hash, so it does not have to be stored.
func machineProof(token, dir string) string {
	id, _ := os.ReadFile("/etc/machine-id")
	if len(id) == 0 { // many containers have no machine ID
		id, _ = os.ReadFile("/proc/sys/kernel/random/boot_id")
	}
	host, _ := os.Hostname()
	return access.HashToken(fmt.Sprintf("%q %q %q %d %q", token, id, host, os.Geteuid(), dir))
}

// admitsNoMore reports whether a join was refused because the invitation is no longer valid, or because the node already exists.
// Neither matters to a node that already has a certificate.
func admitsNoMore(err error) bool {
	var refusal *client.Error
	return errors.As(err, &refusal) && (refusal.Status == http.StatusUnauthorized || refusal.Status == http.StatusConflict)
}

// explain adds advice to a TLS host name mismatch. It returns other errors unchanged.
func explain(err error) error {
	if errors.As(err, new(x509.HostnameError)) {
		return fmt.Errorf("%w\n  Use one of the certificate's names in the URL", err)
	}
	return err
}
