package lab

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/internal/retry"
)

// MoveEtcdLeader transfers etcd's leadership to the member on the given machine. It retries, because on a busy host etcd may respond
// slowly, or elect another leader in the meantime.
func (s *Site) MoveEtcdLeader(ctx context.Context, to *Machine) error {
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	for {
		if err := s.moveEtcdLeader(ctx, to); err == nil || !retry.Sleep(ctx, 200*time.Millisecond) {
			return err
		}
	}
}

func (s *Site) moveEtcdLeader(ctx context.Context, to *Machine) error {
	const etcdctl = "ETCDCTL_API=3 ETCDCTL_CACERT=/etc/replicante/etcd-ca.crt ETCDCTL_USER=root:$(cat /etc/replicante/etcd/root) etcdctl "
	var members []struct {
		Endpoint string
		Status   struct {
			Header struct {
				Member uint64 `json:"member_id"`
			} `json:"header"`
			Leader uint64 `json:"leader"`
		}
	}
	var endpoints []string
	for i := range s.Cores {
		endpoints = append(endpoints, fmt.Sprintf("https://etcd-%d.example:2379", i+1))
	}
	text, err := s.Cores[0].Run(ctx, etcdctl+"endpoint status -w json --endpoints "+strings.Join(endpoints, ","))
	if err != nil {
		return err
	}
	if err := json.Unmarshal([]byte(text), &members); err != nil {
		return fmt.Errorf("read the status of etcd: %w\n%s", err, text)
	}
	var leader string
	var member uint64
	for _, m := range members {
		if m.Status.Header.Member == m.Status.Leader {
			leader = m.Endpoint
		}
		if strings.Contains(m.Endpoint, strings.Replace(to.Name, "core", "etcd", 1)+".") {
			member = m.Status.Header.Member
		}
	}
	_, err = s.Cores[0].Run(ctx, fmt.Sprintf("%smove-leader %x --endpoints %s", etcdctl, member, leader))
	return err
}
