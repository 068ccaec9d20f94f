package cluster

import (
	"context"
	"fmt"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/internal/retry"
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

func (in *Installation) url(port int) string {
	if in.TLS {
		return fmt.Sprintf("https://127.0.0.1:%d", port)
	}
	return fmt.Sprintf("http://127.0.0.1:%d", port)
}

// secure is the configuration of TLS for a replica or, with --node, an agent.
func (in *Installation) secure(ctx context.Context, name string, args ...string) (yaml string, err error) {
	if !in.TLS {
		return "", nil
	}
	yaml, err = in.Peers.Issue(ctx, name, args...)
	if len(args) == 0 {
		yaml += fmt.Sprintf("ca: {cert_file: %s/issuing.crt, key_file: %s/issuing.key}\n", in.Peers.Dir, in.Peers.Dir)
	}
	return yaml, err
}

// secureEtcd are the flags of TLS for a member of etcd. It accepts only clients with a certificate.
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

// etcdFiles is the end of the key etcd in a configuration.
func (in *Installation) etcdFiles() string {
	if !in.TLS || len(in.Etcds) == 0 {
		return ""
	}
	certificate, key := in.ForEtcd.Pair(Tester)
	return fmt.Sprintf(", tls: {cert_file: %s, key_file: %s, ca_file: %s}", certificate, key, in.ForEtcd.Roots())
}

// LogIn makes an administrator's token as the first one is made, and waits until every replica accepts it.
func (in *Installation) LogIn(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	printed, err := exec.CommandContext(ctx, filepath.Join(in.Programs, "replicore"), "auth", "bootstrap", "--ttl", "24h",
		"--config", filepath.Join(in.Dir, in.Replicas[0].Name+".yaml")).Output()
	if err != nil {
		return fmt.Errorf("make the first token: %w", err)
	}
	in.Token = strings.TrimSpace(string(printed))
	client := in.Peers.Client("")
	for _, m := range in.Replicas {
		for {
			request, err := http.NewRequestWithContext(ctx, http.MethodGet, m.URL+"/api/v1/whoami", nil)
			if err != nil {
				return err
			}
			request.Header.Set("Authorization", "Bearer "+in.Token)
			answer, err := body(client.Do(request))
			if err == nil {
				break
			}
			if !retry.Sleep(ctx, time.Second/2) { // replicas count refused logins
				return fmt.Errorf("%s does not accept the first token: %w: %s", m.Name, err, answer)
			}
		}
	}
	return nil
}
