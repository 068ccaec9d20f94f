package replica

import (
	"context"
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/replicante-io/playbooks/internal/etcd"
	"github.com/replicante-io/playbooks/record"
)

// storeKind returns sqlite or mongodb.
func (r *Replica) storeKind() string {
	scheme, _, _ := strings.Cut(r.config.Store.URL, "://")
	return strings.TrimSuffix(scheme, "+srv")
}

// etcdState requests the status of each etcd member. It takes at most answerTimeout.
func (r *Replica) etcdState(ctx context.Context) record.EtcdState {
	state, _ := r.askEtcd(ctx)
	return state
}

func (r *Replica) askEtcd(ctx context.Context) (record.EtcdState, []etcd.Status) {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	state := record.EtcdState{Embedded: r.config.Alone != nil}
	var asking sync.WaitGroup
	var statuses []etcd.Status
	asking.Go(func() {
		statuses = etcd.Statuses(ctx, r.etcd)
		state.Disagreement = record.WithoutLogins(etcd.Disagreement(ctx, r.etcd, statuses))
	})
	asking.Go(func() {
		state.Uncompacted = etcd.Uncompacted(ctx, r.etcd, installationKey(r.config.Etcd.Prefix), answerTimeout)
	})
	ends := (&etcd.MemberCertificates{Endpoints: r.config.Etcd.Endpoints, TLS: r.config.Credentials.Etcd.ByName}).Expire(ctx)
	asking.Wait()
	for _, s := range statuses {
		member := record.EtcdMember{Endpoint: record.WithoutLogins(s.Endpoint), Version: s.Version, Bytes: s.Bytes, Quota: s.Quota, Alarms: s.Alarms}
		if s.Err != nil {
			member.Error = record.WithoutLogins(s.Err.Error())
		}
		if first := ends[s.Endpoint]; first != nil {
			member.Certificate = &record.Certificate{Authority: first.IsCA, NotBefore: first.NotBefore, NotAfter: first.NotAfter}
		}
		state.Members = append(state.Members, member)
	}
	return state, statuses
}

// etcdVoters returns the result of etcdState, and the voting members. It calls only the configured endpoints, and
// fails if it cannot match a member to one.
func (r *Replica) etcdVoters(ctx context.Context) (state record.EtcdState, voters []record.Voter, err error) {
	var members []etcd.VotingMember
	var asking sync.WaitGroup
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	asking.Go(func() { members, err = etcd.Voters(ctx, r.etcd, answerTimeout) })
	state, statuses := r.askEtcd(ctx)
	asking.Wait()
	for _, member := range members {
		at := slices.IndexFunc(statuses, member.Matches)
		if at < 0 {
			return state, nil, fmt.Errorf("etcd.endpoints lacks the client URL of member %q", member.Name)
		}
		voters = append(voters, record.Voter{Address: statuses[at].Endpoint, Serves: statuses[at].Err == nil})
	}
	return state, voters, err
}

// certificates lists the certificates that the replica uses or trusts, without duplicates. If the built-in CA cannot be read, it
// returns that error together with the other certificates.
func (r *Replica) certificates() ([]record.Certificate, error) {
	list, err := r.certificatesInFiles()
	if served := r.mongodCertificate(); served != nil {
		list = append(list, record.Certificate{Name: "MongoDB", NotBefore: served.NotBefore, NotAfter: served.NotAfter})
	}
	return list, err
}

// certificatesInFiles is the part of certificates() that needs no connection.
func (r *Replica) certificatesInFiles() (list []record.Certificate, err error) {
	// A file with more root certificates than maxRoots is a public CA bundle, in which some root is always about to expire.
	const maxRoots = 4
	var seen []*x509.Certificate
	add := func(file string, certificates ...*x509.Certificate) {
		for _, c := range certificates {
			if slices.ContainsFunc(seen, c.Equal) {
				continue
			}
			name := file
			if c.IsCA {
				name = c.Subject.CommonName + " in " + file
			}
			seen, list = append(seen, c), append(list, record.Certificate{Name: name, Authority: c.IsCA, NotBefore: c.NotBefore, NotAfter: c.NotAfter})
		}
	}
	if load := authority(r.config.CA); load != nil {
		own, failed := load()
		if err = failed; err == nil {
			add(r.config.CA.CertFile, own.Certificate())
		}
	}
	for _, credentials := range r.config.Credentials.all() {
		files, chain, roots := credentials.Contents()
		if len(roots) <= maxRoots {
			add(files.CAFile, roots...)
		}
		add(files.CertFile, chain...)
	}
	return list, err
}
