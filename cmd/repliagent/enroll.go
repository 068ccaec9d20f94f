package main

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/cmd/repliagent/internal/join"
	"github.com/replicante-io/playbooks/internal/agent/tunnel"
	"github.com/replicante-io/playbooks/internal/ca"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/internal/textfile"
	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/internal/version"
	"github.com/replicante-io/playbooks/internal/yamltree"
)

func enrollCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "enroll --config FILE --token TOKEN", Short: "Get the certificate of this node", Args: cobra.NoArgs,
		Long: `Get the certificate of this node, with a token from replictl node enroll-token. The key is created here and never leaves
the node. Afterwards the agent renews the certificate by itself.

The configuration names the node (node), the replicore processes to ask (replicas), and the files for the certificate, its key and
the root (tls).`,
		Example: "  repliagent enroll --config /etc/replicante/repliagent.yaml --token - < token"}
	file := cmd.Flags().String("config", "", "configuration `file` (repliagent.yaml)")
	token := cmd.Flags().String("token", "", "the `token`; - reads it from the standard input, so that no other process sees it")
	config.AgentFlags(cmd.Flags())
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		c, err := config.LoadAgent(*file, cmd.Flags())
		if err != nil {
			return err
		}
		if len(c.Replicas) == 0 {
			return errors.New("the setting \"replicas\" is missing\n  List the URLs of the control plane in the config file, or with --replicas")
		}
		text := *token
		if text == "-" {
			read, err := textfile.Read(cmd.InOrStdin(), 1<<10)
			if err != nil {
				return fmt.Errorf("read the token: %w", err)
			}
			text = string(read)
		}
		text, err = yamltree.Line(text)
		if err != nil {
			return fmt.Errorf("the token %w", err)
		}
		secret, pin, ok := access.SplitPin(text)
		if !ok {
			return errors.New("--token is not an enrolment token\n  An enrolment token begins with rpl_ and ends with a certificate pin.\n" +
				"  To create one, run: replictl node enroll-token")
		}
		until, err := enroll(cmd.Context(), c, secret, pin)
		if err != nil {
			return err
		}
		fmt.Fprintf(cmd.OutOrStdout(), "node %s of cluster %s has a certificate until %s, in %s\n", c.Node.ID, c.Node.Cluster, until.Format(time.RFC3339), c.TLS.CertFile)
		return nil
	}
	return cmd
}

// enroll requests a certificate, stores it, and returns its expiry time.
func enroll(ctx context.Context, c config.Agent, token, pin string) (time.Time, error) {
	root, err := join.FindRoot(ctx, c.Replicas, pin)
	if err != nil {
		return time.Time{}, err
	}
	for _, file := range []string{c.TLS.CAFile, c.TLS.CertFile, c.TLS.KeyFile} {
		if err := ca.MakeDirectory(filepath.Dir(file)); err != nil {
			return time.Time{}, err
		}
	}
	if err := ca.AddRoot(c.TLS.CAFile, root); err != nil {
		return time.Time{}, err
	}
	roots, err := transport.NewCredentials(transport.TLSFiles{CAFile: c.TLS.CAFile}, nil)
	if err != nil {
		return time.Time{}, err
	}
	replicas, err := clientOfReplicas(c.Replicas, roots, nil)
	if err != nil {
		return time.Time{}, err
	}
	key, request, err := ca.NewRequest()
	if err != nil {
		return time.Time{}, err
	}
	certificate, err := replicas.Enroll(ctx, token, c.Node.Cluster, c.Node.ID, request)
	if err != nil {
		return time.Time{}, fmt.Errorf("enrol node %s of cluster %s: %w", c.Node.ID, c.Node.Cluster, err)
	}
	issued, err := ca.ParseCertificates(certificate)
	if err != nil {
		return time.Time{}, fmt.Errorf("read the certificate that was issued: %w", err)
	}
	return issued[0].NotAfter, ca.SavePair(c.TLS.CertFile, certificate, c.TLS.KeyFile, key)
}

// knownReplicas returns the replicas of the config file, followed by those that the agent has discovered.
func knownReplicas(c config.Agent) []string {
	return tunnel.LoadDiscovered(c.DataDir, c.Replicas).After(c.Replicas)
}

// clientOfReplicas returns an API client that bypasses any proxy, as the agent's registration does. Proxy settings in the
// environment are meant for the commands that the agent runs.
func clientOfReplicas(urls []string, tls *transport.Credentials, log hclog.Logger) (*client.Client, error) {
	return client.New(client.Config{Servers: urls, TLS: tls, Version: version.Text(), Direct: true, Log: log})
}

// renewal returns a renewer that requests the agent's new certificates from the replicas.
func renewal(c config.Agent, own *transport.Credentials, log hclog.Logger) *ca.Renewal {
	return &ca.Renewal{CertificateFile: c.TLS.CertFile, KeyFile: c.TLS.KeyFile, Log: log,
		Issue: func(ctx context.Context, _ []*x509.Certificate, request []byte) ([]byte, error) {
			// Create a new client each time, because a client keeps the certificate that it was created with.
			replicas, err := clientOfReplicas(knownReplicas(c), own, log)
			if err != nil {
				return nil, err
			}
			return replicas.Renew(ctx, request)
		}}
}
