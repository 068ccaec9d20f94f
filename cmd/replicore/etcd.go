package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/replicante-io/playbooks/cmd/internal/provision"
	"github.com/replicante-io/playbooks/cmd/internal/replica"
	"github.com/replicante-io/playbooks/internal/ca"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/internal/etcd"
	"github.com/replicante-io/playbooks/internal/textfile"
	"github.com/replicante-io/playbooks/internal/yamltree"
	"github.com/replicante-io/playbooks/membership"
)

// etcdTimeout limits the total time of a command's etcd requests.
const etcdTimeout = time.Minute

func etcdCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "etcd", Short: "Renew the certificates of etcd and MongoDB, or create the users of etcd", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() }}
	cmd.AddCommand(etcdRenewCommand(), etcdInitAuthCommand())
	return cmd
}

func etcdRenewCommand() *cobra.Command {
	var dir string
	cmd := &cobra.Command{Use: "renew", Short: "Renew the certificates of the etcd and MongoDB that replicore apply has set up on this machine", Args: cobra.NoArgs,
		Long: `Give this machine's members of etcd and MongoDB new keys, and certificates for a year. This also works after the old ones have
expired. Run it on each of the three machines. No program needs a restart.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			place, err := corePlace(dir)
			if err != nil {
				return err
			}
			return provision.Renew(cmd.Context(), place, cmd.OutOrStdout())
		}}
	cmd.Flags().StringVar(&dir, "dir", "", "the `directory` that replicore apply was given")
	return cmd
}

// etcdUsers are the users that an installation needs.
type etcdUsers struct {
	dir          string // directory of the password files
	clusters     []string
	certificates []string // certificate common names: NAME for a replica, CLUSTER/NAME for an agent
	enable       bool
}

func etcdInitAuthCommand() *cobra.Command {
	var users etcdUsers
	cmd := &cobra.Command{Use: "init-auth [--cluster ID]… [--enable]", Short: "Create users and roles in etcd, for replicore processes and for the agents of each cluster",
		Long: `Create users and roles in etcd. All replicore processes share one user, which may read and write the keys of the installation. The
agents of each cluster share one user, which may read and write only the keys of that cluster's nodes. You can repeat
the command, for example to add clusters.

Each user has a password file. An existing file is read; a missing file is created with a new password.
etcd asks for passwords only after --enable: give every program its password first.`,
		Example: "  replicore etcd init-auth --config /etc/replicante/replicore.yaml --cluster orders",
		Args:    cobra.NoArgs}
	file := cmd.Flags().String("config", "", "configuration `file` (replicore.yaml)")
	config.CoreFlags(cmd.Flags())
	cmd.Flags().StringVar(&users.dir, "passwords", "/etc/replicante/etcd", "the `directory` that contains the password files")
	cmd.Flags().StringSliceVar(&users.clusters, "cluster", nil, "create a user for the agents of the cluster with this `ID`; may be repeated")
	cmd.Flags().StringSliceVar(&users.certificates, "certificate", nil, "create a user without a password for the certificate with this common `NAME` (for an agent, write CLUSTER/NAME); may be repeated")
	cmd.Flags().BoolVar(&users.enable, "enable", false, "turn on authentication: etcd then refuses all other clients")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		// The replicas' own user and its password may not exist yet.
		if err := errors.Join(cmd.Flags().Set("etcd-username", ""), cmd.Flags().Set("etcd-password-file", "")); err != nil {
			return err
		}
		core, err := config.LoadCore(*file, cmd.Flags())
		if err != nil {
			return err
		}
		all, err := users.all(core.Etcd.Prefix)
		if err != nil {
			return err
		}
		credentials, err := core.Etcd.TLS.Credentials(nil)
		if err != nil {
			return fmt.Errorf("etcd.tls: %w", err)
		}
		asRoot := core.Etcd
		asRoot.Username, asRoot.PasswordFile = etcd.RootRole, filepath.Join(users.dir, etcd.RootRole)
		client, err := replica.Connect(asRoot, credentials, nil)
		if errors.Is(err, rpctypes.ErrAuthFailed) {
			return fmt.Errorf("%w\n  Write the password of etcd's user root into %s", err, asRoot.PasswordFile)
		}
		if err != nil {
			return err
		}
		defer func() { _ = client.Close() }()
		ctx, cancel := context.WithTimeout(cmd.Context(), etcdTimeout)
		defer cancel()
		for _, user := range all {
			if err := etcd.EnsureUser(ctx, client, user); err != nil {
				return err
			}
			users.print(cmd.OutOrStdout(), user)
		}
		if !users.enable {
			fmt.Fprintln(cmd.OutOrStdout(), "this command has not enabled authentication in etcd\n"+
				"  Set etcd.username and etcd.password_file for all programs, then repeat the command with --enable.")
			return nil
		}
		if _, err := client.AuthEnable(ctx); err != nil {
			return fmt.Errorf("enable authentication in etcd: %w", err)
		}
		fmt.Fprintln(cmd.OutOrStdout(), "etcd refuses everybody else")
		return nil
	}
	return cmd
}

// all returns the users for the installation with the given key prefix. It reads or creates their password files.
func (u *etcdUsers) all(prefix string) ([]etcd.User, error) {
	replicas := strings.ReplaceAll(strings.Trim(prefix, "/"), "/", "-")
	if replicas == "" || replicas == etcd.RootRole {
		return nil, fmt.Errorf("cannot derive etcd user names from etcd.prefix %q; use a prefix such as /replicante", prefix)
	}
	all := []etcd.User{{Name: etcd.RootRole, Role: etcd.RootRole}, {Name: replicas, Role: replicas, Prefix: prefix + "/"}}
	role := func(cluster string) (etcd.User, error) {
		keys, err := membership.ClusterKeys(prefix, cluster)
		name := replicas + "-agents-" + cluster
		return etcd.User{Name: name, Role: name, Prefix: keys}, err
	}
	for _, cluster := range u.clusters {
		agents, err := role(cluster)
		if err != nil {
			return nil, err
		}
		all = append(all, agents)
	}
	withPassword := len(all)
	for _, name := range u.certificates {
		user := all[1]
		if cluster, agent, ok := strings.Cut(name, "/"); ok {
			var err error
			if user, err = role(cluster); err != nil {
				return nil, err
			}
			name = agent
		}
		if name == "" || name == etcd.RootRole {
			return nil, fmt.Errorf("--certificate: %q is not a name for a replicore process or an agent", name)
		}
		user.Name = name
		all = append(all, user)
	}
	for i := range all[:withPassword] {
		var err error
		if all[i].Password, err = password(u.dir, all[i].Name); err != nil {
			return nil, err
		}
	}
	return all, nil
}

func (u *etcdUsers) print(out io.Writer, user etcd.User) {
	keys, proof := "the keys below "+user.Prefix, "by its certificate"
	if user.Role == etcd.RootRole {
		keys = "everything"
	}
	if user.Password != "" {
		proof = "with the password in " + filepath.Join(u.dir, user.Name)
	}
	fmt.Fprintf(out, "%s, %s: %s\n", user.Name, proof, keys)
}

// password reads a user's password file. If the file is missing, it generates a password and writes the file. The file is written
// before etcd gets the password, so a crash cannot lose the password.
func password(dir, user string) (string, error) {
	file := filepath.Join(dir, user)
	text, err := textfile.ReadFile(file, textfile.MaxSize)
	if errors.Is(err, fs.ErrNotExist) {
		text = []byte(rand.Text())
		mode := fs.FileMode(0o640) // the replica may need to read its password through the directory's group
		if user == etcd.RootRole {
			mode = 0o600
		}
		if err = ca.MakeDirectory(dir); err == nil {
			err = ca.WriteFile(file, append(text, '\n'), mode)
		}
	}
	if err != nil {
		return "", err
	}
	given := yamltree.Trim(string(text)) // trimmed in the same way as etcd.password_file
	if given == "" {
		return "", fmt.Errorf("%s is empty; write a password into it, or remove the file to have a password generated", file)
	}
	return given, nil
}
