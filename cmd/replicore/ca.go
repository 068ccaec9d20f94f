package main

import (
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/internal/ca"
	"github.com/replicante-io/playbooks/internal/escape"
	"github.com/replicante-io/playbooks/internal/textfile"
	"github.com/replicante-io/playbooks/internal/transport"
)

const defaultAuthority = "/etc/replicante/ca"

func caCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "ca", Short: "Manage the built-in certificate authority", Args: cobra.NoArgs,
		Long: `Manage the built-in certificate authority, for installations that have none of their own.

Every replicore process that may lead needs issuing.crt and issuing.key, to issue certificates to agents and to renew its own.
root.key is needed only to create a new issuing key. Keep root.key offline.`,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(caInitCommand(), caIssueCommand(), caShowCommand())
	return cmd
}

// dnsLabel matches a valid installation name. The name must be a DNS label because it appears in host names and URIs.
var dnsLabel = regexp.MustCompile(`^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$`)

func checkInstallationName(name string) error {
	if !dnsLabel.MatchString(name) {
		return fmt.Errorf("--installation %q: use at most 63 lower-case letters, digits and hyphens", name)
	}
	return nil
}

func caInitCommand() *cobra.Command {
	var dir, installation string
	var newIssuingKey bool
	cmd := &cobra.Command{Use: "init [--installation NAME]", Short: "Create a root CA and an issuing CA", Args: cobra.NoArgs,
		Example: "  replicore ca init --installation orders --dir /etc/replicante/ca",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if newIssuingKey {
				return replaceIssuingKey(cmd.OutOrStdout(), dir)
			}
			if err := checkInstallationName(installation); err != nil {
				return err
			}
			err := ca.Create(dir, installation)
			if errors.Is(err, fs.ErrExist) {
				return fmt.Errorf("a certificate authority already exists\n  %w\n"+
					"  To replace its issuing key and keep its root, add --new-issuing-key", err)
			}
			if err != nil {
				return err
			}
			fmt.Fprintf(cmd.OutOrStdout(), `The certificate authority of installation %s is in %s:
  %s     for everyone who has to trust its certificates
  %s     for nobody: move it to a safe place
  %s  with %s, for whoever issues certificates
Next, a certificate for each server:
  replicore ca issue NAME --host HOSTNAME --dir %s --out DIRECTORY
`, installation, dir, ca.RootCertificate, ca.RootKey, ca.IssuingCertificate, ca.IssuingKey, escape.Shell(dir))
			return nil
		}}
	caDir(cmd, &dir)
	cmd.Flags().StringVar(&installation, "installation", "replicante", "the `name` of the installation, in all its certificates")
	cmd.Flags().BoolVar(&newIssuingKey, "new-issuing-key", false, "replace the issuing key of an existing authority; needs root.key")
	return cmd
}

func replaceIssuingKey(out io.Writer, dir string) error {
	root, err := ca.Load(filepath.Join(dir, ca.RootCertificate), filepath.Join(dir, ca.RootKey))
	if err != nil {
		return err
	}
	issuing, err := root.NewIssuing(time.Now())
	if err != nil {
		return err
	}
	if err := issuing.Save(dir, ca.IssuingCertificate, ca.IssuingKey, true); err != nil {
		return err
	}
	fmt.Fprintf(out, "%s has a new issuing key; the certificates that the old one issued stay valid.\nCopy %s and %s to every replicore process.\n",
		dir, ca.IssuingCertificate, ca.IssuingKey)
	return nil
}

func caDir(cmd *cobra.Command, dir *string) {
	cmd.Flags().StringVar(dir, "dir", defaultAuthority, "the `directory` of the authority")
}

func caIssueCommand() *cobra.Command {
	var dir, out string
	var node bool
	var hosts []string
	var ttl time.Duration
	cmd := &cobra.Command{Use: "issue NAME --host HOST…", Short: "Create a key and a certificate for a replicore process or a node",
		Long: `Create a key and a certificate for a replicore process: NAME.key and NAME.crt, with the root's certificate as ca.crt.

With --node, they are for the agent of a node, and NAME is CLUSTER/NODE. Prefer repliagent join for agents: it creates
the key on the node, and the key stays there.`,
		Example: "  replicore ca issue core-1 --host core-1.example --host 10.0.0.1 --out /var/lib/replicante/tls",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			issuing, err := ca.LoadIssuing(dir)
			if err != nil {
				return fmt.Errorf("%w\n  To create a certificate authority, run: replicore ca init", err)
			}
			peer, err := peerNamed(issuing.Installation(), args[0], node)
			if err != nil {
				return err
			}
			// An agent's certificate needs no host name, because replicas verify the node name instead.
			if len(hosts) == 0 && !node {
				return errors.New("--host is missing\n  Give each name or address that clients use to reach the replicore process")
			}
			subject := ca.Subject{Path: peer.URI().Path, Hosts: hosts}
			if node {
				subject.Enrolled = time.Now()
			}
			certificate, key, err := issuing.IssuePair(subject, ttl, time.Now())
			if err != nil {
				return err
			}
			base := filepath.Join(out, strings.ReplaceAll(args[0], "/", "-"))
			if err := ca.MakeDirectory(out); err != nil {
				return err
			}
			if err := ca.SavePair(base+".crt", certificate, base+".key", key); err != nil {
				return err
			}
			rootFile := filepath.Join(out, "ca.crt")
			if err := ca.AddRoot(rootFile, issuing.Root()); err != nil {
				return err
			}
			fmt.Fprintf(cmd.OutOrStdout(), "tls: {cert_file: %s.crt, key_file: %s.key, ca_file: %s}\n", base, base, rootFile)
			return nil
		}}
	caDir(cmd, &dir)
	cmd.Flags().StringVar(&out, "out", ".", "the `directory` to write to")
	cmd.Flags().StringSliceVar(&hosts, "host", nil, "a `name` or address that clients use to reach the replicore process or node; may be repeated")
	cmd.Flags().BoolVar(&node, "node", false, "the certificate is for the agent of a node")
	cmd.Flags().DurationVar(&ttl, "ttl", ca.Life, "how long the certificate is valid; programs renew it when a third of its lifetime is left")
	return cmd
}

// peerNamed returns the identity for a certificate. name is a replica's name, or CLUSTER/NODE if node is true.
func peerNamed(installation, name string, node bool) (transport.Peer, error) {
	peer := transport.Peer{Installation: installation, Controller: name}
	if node {
		cluster, id, _ := strings.Cut(name, "/")
		peer = (transport.Peer{Installation: installation, Cluster: cluster, Node: id})
		if cluster == "" || id == "" {
			return peer, fmt.Errorf("%q is not a node: write CLUSTER/NODE", name)
		}
	}
	return peer, peer.Check()
}

func caShowCommand() *cobra.Command {
	var dir string
	cmd := &cobra.Command{Use: "show [FILE…]", Short: "Show the subject, expiry and key pin of certificates",
		Example: "  replicore ca show core-1.crt",
		RunE: func(cmd *cobra.Command, files []string) error {
			if len(files) == 0 {
				files = []string{filepath.Join(dir, ca.RootCertificate), filepath.Join(dir, ca.IssuingCertificate)}
			}
			for _, file := range files {
				text, err := textfile.ReadFile(file, textfile.MaxSize)
				if err != nil {
					return err
				}
				certificates, err := ca.ParseCertificates(text)
				if err != nil {
					return fmt.Errorf("read %s: %w", file, err)
				}
				show(cmd.OutOrStdout(), file, certificates[0], time.Now())
			}
			return nil
		}}
	caDir(cmd, &dir)
	return cmd
}

func show(out io.Writer, file string, c *x509.Certificate, now time.Time) {
	var names []string
	for _, uri := range c.URIs {
		names = append(names, uri.String())
	}
	names = append(names, c.DNSNames...)
	for _, ip := range c.IPAddresses {
		names = append(names, ip.String())
	}
	left := fmt.Sprintf("%.0f days left", c.NotAfter.Sub(now).Hours()/24)
	if now.After(c.NotAfter) {
		left = "expired"
	}
	fmt.Fprintf(out, "%s\n  names    %s\n  issuer   %s\n  expires  %s (%s)\n  pin      %s\n",
		file, strings.Join(names, ", "), c.Issuer.CommonName, c.NotAfter.UTC().Format(time.RFC3339), left, ca.Pin(c))
}
