package cluster

import (
	"context"
	"fmt"
	"path/filepath"
)

func (in *Installation) makeAuthorities(ctx context.Context) (err error) {
	if in.Peers, err = NewAuthority(ctx, in.Programs, filepath.Join(in.Dir, "ca"), "test"); err != nil {
		return err
	}
	if in.ForEtcd, err = NewAuthority(ctx, in.Programs, filepath.Join(in.Dir, "etcd-ca"), "etcd"); err != nil {
		return err
	}
	for _, authority := range []*Authority{in.Peers, in.ForEtcd} {
		if _, err := authority.Issue(ctx, Tester); err != nil {
			return err
		}
	}
	return nil
}

// secureAgent returns the TLS configuration of an agent. name has the form CLUSTER/NODE.
func (in *Installation) secureAgent(ctx context.Context, name string) (yaml string, err error) {
	if !in.TLS {
		return "", nil
	}
	return in.Peers.Issue(ctx, name, "--node")
}

// secureEtcd returns the TLS flags for an etcd member. They require clients to present a certificate.
func (in *Installation) secureEtcd(ctx context.Context, name string) (flags []string, err error) {
	if !in.TLS {
		return nil, nil
	}
	if _, err := in.ForEtcd.Issue(ctx, name); err != nil {
		return nil, err
	}
	certificate, key := in.ForEtcd.Pair(name)
	return []string{"--cert-file", certificate, "--key-file", key, "--client-cert-auth", "--trusted-ca-file", in.ForEtcd.Roots()}, nil
}

// etcdFiles returns the TLS settings to append to the etcd section of a config file.
func (in *Installation) etcdFiles() string {
	if !in.TLS || len(in.Etcds) == 0 {
		return ""
	}
	certificate, key := in.ForEtcd.Pair(Tester)
	return fmt.Sprintf(", tls: {cert_file: %s, key_file: %s, ca_file: %s}", certificate, key, in.ForEtcd.Roots())
}

// LogIn creates an administrator token in the same way as in a new installation, and waits until every replica accepts it.
func (in *Installation) LogIn(ctx context.Context) error {
	base := in.base()
	base.Client = in.Peers.Client("")
	err := base.LogIn(ctx)
	in.Token = base.Token
	return err
}
