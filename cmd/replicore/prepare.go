package main

import (
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/replicante-io/playbooks/cmd/internal/provision"
	"github.com/replicante-io/playbooks/cmd/internal/setup"
	"github.com/replicante-io/playbooks/internal/escape"
	"github.com/replicante-io/playbooks/internal/textfile"
	"github.com/replicante-io/playbooks/internal/yamltree"
)

func prepareCommand() *cobra.Command {
	var p provision.Preparation
	var passwordFile string
	cmd := &cobra.Command{Use: "prepare --host A,B,C --store-url URL", Short: "Prepare a control plane on three machines",
		Args: func(cmd *cobra.Command, args []string) error {
			err := cobra.NoArgs(cmd, args)
			if err != nil && cmd.Flags().Changed("host") {
				return fmt.Errorf("%w\n  Write the hosts without spaces, as in --host core-1,core-2,core-3", err)
			}
			return err
		},
		Long: `Write machines.yaml, from which replicore apply sets up each of three machines with replicore and etcd. The file has the
settings and secrets that the machines share, but no root key. With --mongodb in place of --store-url, the
machines also run the store. Otherwise you need a MongoDB replica set of your own.

With --from, the file continues the control plane of this machine, with its authority, its settings and the files that they name.
Use that to grow from one machine to three, to replace one of three, and to give all three a new URL of their store.

The command writes only to --out. A repeat keeps the authorities there, and a copy of the former file.`,
		Example: `  replicore prepare --host core-1,core-2,core-3 --mongodb
  replicore prepare --host core-1,core-2,core-3 --store-url 'mongodb://replicante@mongo-1,mongo-2,mongo-3/?replicaSet=rs0'
  replicore prepare --from /etc/replicante/replicore.yaml --host core-1,core-2,core-4`,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if err := checkInstallationName(p.Installation); err != nil {
				return err
			}
			if place, err := corePlace(""); err == nil && p.From == "" && setup.Exists(place.File()) && !cmd.Flags().Changed("installation") &&
				!setup.Exists(filepath.Join(p.Dir, "ca")) {
				return fmt.Errorf("this machine already has a control plane\n  To keep its nodes and its store, add --from %s\n"+
					"  To prepare another control plane, name it with --installation", escape.Shell(place.File()))
			}
			if p.Store.URL, err = withPassword(cmd, p.Store.URL, passwordFile); err != nil {
				return err
			}
			p.Out = cmd.OutOrStdout()
			return p.Run(cmd.Context())
		}}
	f := cmd.Flags()
	f.StringSliceVar(&p.Hosts, "host", nil, "the `names` or addresses by which the nodes and the three machines reach these machines")
	f.StringVar(&p.From, "from", "", "the configuration `file` of the control plane on this machine")
	f.StringVar(&p.Dir, "out", "control-plane", "the `directory` to write to")
	f.StringVar(&p.Installation, "installation", "replicante", "the `name` of a new installation, in all its certificates")
	f.IntVar(&p.Port, "port", 0, fmt.Sprintf("the `port` of replicore (default %d)", provision.DefaultPort))
	f.IntVar(&p.EtcdPort, "etcd-port", 0, fmt.Sprintf("the `port` of etcd, which also uses the next one (default %d)", provision.DefaultEtcdPort))
	f.BoolVar(&p.MongoDB, "mongodb", false, "set up MongoDB on the three machines, with their program mongod")
	f.IntVar(&p.MongoDBPort, "mongodb-port", 0, fmt.Sprintf("the `port` of that MongoDB (default %d)", provision.DefaultMongoDBPort))
	f.BoolVar(&p.Restore, "restore", false, "with --from: two machines are lost, so set up a new etcd and a new MongoDB, into which you restore a backup")
	f.StringVar(&p.Store.URL, "store-url", "", "the `URL` of your own MongoDB; if it has a user without a password, the command asks for the password")
	f.StringVar(&passwordFile, "store-password-file", "", "read MongoDB's password from this `file`")
	f.StringVar(&p.Store.Database, "store-database", "", "the `name` of the database in MongoDB (default replicante)")
	f.StringVar(&p.Store.TLS.CAFile, "store-tls-ca-file", "", "the `file` with the root of MongoDB's certificates")
	f.StringVar(&p.Store.TLS.CertFile, "store-tls-cert-file", "", "the `file` with a client certificate, if MongoDB asks for one")
	f.StringVar(&p.Store.TLS.KeyFile, "store-tls-key-file", "", "the `file` with the key of that certificate")
	return cmd
}

var userOnly = regexp.MustCompile(`^(mongodb(?:\+srv)?://[^:@/]+)(@.*)`)

// withPassword completes a URL that has a user but no password, so that the password need not appear on a command line.
func withPassword(cmd *cobra.Command, storeURL, file string) (string, error) {
	parts := userOnly.FindStringSubmatch(storeURL)
	if parts == nil || strings.Contains(storeURL, "MONGODB-X509") {
		if file != "" {
			return "", errors.New("--store-password-file needs a --store-url with a user and no password, such as mongodb://replicante@mongo-1/")
		}
		return storeURL, nil
	}
	password, err := readPassword(cmd, file)
	if err == nil && password == "" {
		err = errors.New("the password for MongoDB is empty")
	}
	return parts[1] + ":" + strings.ReplaceAll(url.QueryEscape(password), "+", "%20") + parts[2], err
}

func readPassword(cmd *cobra.Command, file string) (string, error) {
	if file != "" {
		text, err := textfile.ReadFile(file, 4096)
		if err != nil {
			return "", fmt.Errorf("--store-password-file: %w", err)
		}
		return yamltree.Trim(string(text)), nil
	}
	keyboard := int(os.Stdin.Fd())
	state, err := term.MakeRaw(keyboard) // Ctrl-C then ends the question, and the terminal is restored
	if err != nil {
		return "", errors.New("the password for MongoDB is missing\n  Without a terminal, give it with --store-password-file")
	}
	defer func() { _ = term.Restore(keyboard, state) }()
	password, err := term.NewTerminal(struct {
		io.Reader
		io.Writer
	}{cmd.InOrStdin(), os.Stderr}, "").ReadPassword("Password for MongoDB: ")
	if errors.Is(err, io.EOF) {
		return "", nil
	}
	return password, err
}
