package provision

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/replicante-io/playbooks/cmd/internal/replicaset"
	"github.com/replicante-io/playbooks/cmd/internal/setup"
	"github.com/replicante-io/playbooks/internal/ca"
	"github.com/replicante-io/playbooks/internal/retry"
)

// An empty machine cannot tell a new control plane from an old one whose other machines are off. In an old one, its members would vote
// under their former identities, and make a majority with a member that lacks the latest writes.
//
// So the members start with certificates that the other members refuse, and wait. Only replicore can ask a waiting MongoDB. The members
// get their real certificates once both other machines have said that their MongoDB has never belonged to a replica set. No store, and so
// no leader, can have existed then. Neither program needs a restart for a new certificate.

const firstStartUnit = "replicore-first-start"

// start says how this machine's member of MongoDB may take part.
type start int

const (
	startWaits     start = iota // it is empty, and another machine does not answer
	startFounds                 // it is empty, and so are both others
	startJoins                  // the set has a primary, which decides about the member's vote
	startContinues              // it has the data of an earlier start
	startRefused                // it is empty, and the set has run or may have
)

// startFacts is what this machine's disk and file say about its member of MongoDB.
type startFacts struct {
	hasRun, lostData bool // see folder
	fileHasRun       bool // see machines.hasRun
}

// startOf decides how a member may take part, given what the other two have answered.
func startOf(own startFacts, others replicaset.Members, hasPrimary bool) start {
	switch empty := len(others.Where(replicaset.Member.Empty)); {
	case hasPrimary:
		return startJoins
	case own.hasRun:
		return startContinues
	case others.Initiated() || own.fileHasRun || own.lostData && empty == 0:
		return startRefused
	case empty == len(others):
		return startFounds
	}
	return startWaits
}

// howToStart calls startOf with the last answers of the members.
func (d *mongod) howToStart() start {
	return startOf(startFacts{d.hasRun(), d.lostData(), d.machines.hasRun()}, d.others(), d.primary() != "")
}

// issue returns a file with a new key and certificate for the member.
func (f *folder) issue(waiting bool) (file, error) {
	// The names of the two programs differ, or MongoDB would warn of each client that has its own.
	subject := ca.Subject{Name: f.program, Hosts: []string{f.host, "127.0.0.1"}}
	if waiting { // etcd calls its peers without being asked, and they check only the purpose of a caller's certificate
		subject.Hosts, subject.ServerOnly = []string{replicaset.WaitingName}, f.pair == memberPair
	}
	certificate, key, err := f.authority.IssuePair(subject, memberLife, time.Now())
	if err != nil {
		return file{}, err
	}
	chain, err := ca.ParseCertificates(certificate)
	if err != nil {
		return file{}, err
	}
	return file{f.path(f.pair), append(certificate, key...), 0o640,
		"the key and certificate of " + f.program + "; run replicore etcd renew before " + chain[0].NotAfter.Format(time.DateOnly)}, nil
}

// waits reports whether the member has a certificate with which it cannot take part. Such a member has never voted.
func (f *folder) waits() bool {
	text, _ := readFile(f.path(f.pair)) // a member without a usable file does not start
	chain, err := ca.ParseCertificates(text)
	return err == nil && chain[0].VerifyHostname(replicaset.WaitingName) == nil
}

// setWaiting replaces the certificate of a member that has been set up, unless it is of the right kind.
func (f *folder) setWaiting(e effects, waiting bool) error {
	if f.waits() == waiting {
		return nil
	}
	pair, err := f.issue(waiting)
	if err != nil {
		return err
	}
	what := "let this machine's " + f.program + " take part"
	if waiting {
		what = "keep this machine's " + f.program + " from voting"
	}
	return e.do(what, func() error { return e.create(pair) })
}

// admit lets both members take part. MongoDB comes last, because the replica set may be initiated from then on, and the other machines
// could not repeat their answer.
func admit(e effects, m *member, d *mongod) error {
	if err := m.setWaiting(e, false); err != nil {
		return err
	}
	return d.setWaiting(e, false)
}

// AwaitOthers admits the waiting members in a place, as soon as both other machines have answered. It returns at once if no member waits,
// and changes nothing if the control plane has run before.
func AwaitOthers(ctx context.Context, place setup.Place, out io.Writer) error {
	etcd, mongodb := folder{place: place, pair: memberPair}, folder{place: place, pair: mongodPair}
	for printed := ""; etcd.waits() || mongodb.waits(); {
		state, final, err := tryToAdmit(ctx, place, out)
		if state != printed {
			fmt.Fprintln(out, state)
			printed = state
		}
		if final || err != nil || !retry.Sleep(ctx, time.Second) {
			return err
		}
	}
	return nil
}

// tryToAdmit asks the other machines once, and describes the result. The result is final if asking again cannot change it.
func tryToAdmit(ctx context.Context, place setup.Place, out io.Writer) (state string, final bool, err error) {
	var d *mongod
	m, err := installedMember(place)
	if err == nil {
		d, err = installedMongod(m)
	}
	if d == nil {
		return "waiting until replicore apply has written all files" + because(err), false, nil
	}
	d.members = d.set.AskAll(ctx)
	switch startOf(startFacts{}, d.others(), d.primary() != "") {
	case startFounds:
		return "both other machines are new too", true, admit(effects{out: out}, m, d)
	case startJoins, startRefused:
		return "this control plane has run before, so this machine's members do not vote\n  " +
			"When both other machines run, join them with replicore apply --replace", true, nil
	}
	return "waiting for the other machines\n  " + d.others().String(), false, nil
}

// keepAsking lets another process finish the first start, because the other machines may be set up much later.
func (a *Application) keepAsking(ctx context.Context) error {
	switch {
	case a.dry || a.mongod == nil || !a.member.waits() && !a.mongod.waits():
		return nil
	case a.service:
		return setup.Run(ctx, "systemctl", "start", firstStartUnit)
	}
	return a.AwaitInBackground()
}
