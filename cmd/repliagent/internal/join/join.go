// Package join turns a machine into a node. It validates an invitation, generates the agent's config file, gets a certificate, and
// starts the agent.
//
// Nothing is written before the control plane has admitted the node, and the config file is written last. The same command can
// therefore be repeated after any failure.
package join

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/cmd/internal/setup"
	"github.com/replicante-io/playbooks/cmd/repliagent/internal/login"
	"github.com/replicante-io/playbooks/cmd/repliagent/internal/prompt"
	"github.com/replicante-io/playbooks/internal/agent/datastore"
	"github.com/replicante-io/playbooks/internal/ca"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/internal/escape"
	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/record"
)

// Options are the flags of repliagent join.
type Options struct {
	Token, TokenFile string
	Node, Dir        string
	NoStart          bool

	login.Flags
	Unit, RestartCommand string
	Packages, Allow      []string
	Primary              string
	HandOver             HandOverFlags
	ShowLog              *bool // nil if the flag is not given

	// Secret returns a function that reads a secret named in an existing config file. It returns nil if its argument is nil.
	Secret func(*config.Secret) func() (string, error)
}

// connectTimeout is how long join waits for the agent that it has started.
const connectTimeout = 20 * time.Second

const nothingDone = "Nothing was written, and the invitation was not used"

// joiner holds the state of one invocation of "repliagent join".
type joiner struct {
	Options
	*prompt.Terminal
	plane        *plane
	place        setup.Place
	asked        record.JoinRequest
	trial        datastore.Trial // empty if the datastore was not inspected
	replacesFile bool            // true if an earlier join wrote a config file that has since been removed

	nodes   []node            // those that the machine had before this call; only root sees them
	servers []datastore.Found // those of the machine; set only if usesSystem
	// sibling is the node whose join this call may also repeat, because neither a flag nor the invitation tells the two apart. It is
	// usually nil.
	sibling *node
	renamed string // says why the node is not named after the host, or is empty
}

// usesSystem reports whether the files go to the places of the packaged units.
func (o *Options) usesSystem() bool { return o.Dir == "" && os.Geteuid() == 0 }

// Run joins the control plane at the URLs in args. It prompts the user only if the input is a terminal.
func Run(ctx context.Context, args []string, o Options, in *os.File, out io.Writer) error {
	j := &joiner{Options: o, Terminal: prompt.New(in, out)}
	token, err := j.readToken(ctx)
	if err != nil {
		return err
	}
	if j.plane, err = reach(ctx, args, token); err != nil {
		return err
	}
	defer j.plane.close()
	j.asked.Node = j.Node
	if j.Node == "" {
		host, _ := os.Hostname() // on failure the name is empty, which the control plane rejects
		j.asked.Node, _, _ = strings.Cut(host, ".")
	}
	j.asked.Token, j.asked.Machine = j.plane.token, machineProof(j.plane.token, j.Dir)
	if j.usesSystem() {
		unlock, err := lockMachine(ctx, j.Terminal)
		if err != nil {
			return err
		}
		defer unlock()
	}
	j.nodes = findNodes(ctx)
	if j.place, err = j.choosePlace(ctx); err != nil {
		return err
	}
	if _, err := os.Lstat(j.place.File()); errors.Is(err, fs.ErrNotExist) {
		return j.withNewFile(ctx)
	}
	return j.withExistingFile(ctx)
}

// check asks whether the node may join.
func (j *joiner) check(ctx context.Context) (record.JoinAnswer, error) {
	invited, err := j.plane.CheckJoin(ctx, j.asked)
	if err == nil && invited.Node != j.asked.Node {
		return invited, fmt.Errorf("the invitation is for node %s, and this is node %s\n"+
			"  To invite this node, run: replictl node invite -c %s --node %s",
			invited.Node, j.asked.Node, invited.Cluster, escape.Shell(j.asked.Node))
	}
	return invited, explain(err)
}

// withNewFile interviews the user, and writes a new config file. If the invitation can no longer be used, it falls back to the
// certificate from an earlier join.
func (j *joiner) withNewFile(ctx context.Context) error {
	file := &draft{place: j.place, service: j.place.HasUnit(ctx), replicas: j.plane.Servers, passwords: login.Passwords{Dir: j.place.Config}}
	earlier := j.plane.ownerOf(ctx, file.tls())
	j.replacesFile = earlier.Node != ""
	if j.Node == "" && earlier.Node != "" {
		j.asked.Node = earlier.Node
	}
	invited, err := j.check(ctx)
	needsCertificate := err == nil && !(invited.Repeated && invited.Disabled == "" && earlier == record.NodeKey{Cluster: invited.Cluster, Node: invited.Node})
	switch {
	case earlier.Node == j.asked.Node && admitsNoMore(err):
		invited = record.JoinAnswer{Cluster: earlier.Cluster, Node: earlier.Node}
		j.Say("this machine has the certificate of node %s of cluster %s already, and keeps it", earlier.Node, earlier.Cluster)
	case err != nil:
		return err
	}
	file.node = record.NodeKey{Cluster: invited.Cluster, Node: invited.Node}
	if err := cmp.Or(mayWrite(j.place.Config), mayWrite(j.place.Data)); err != nil {
		return err
	}
	j.trial, err = (&interview{Options: j.Options, Terminal: j.Terminal, file: file, others: j.nodes}).run(ctx)
	if err != nil {
		return fmt.Errorf("%w\n%s", err, nothingDone)
	}
	if j.sibling != nil && j.isForeign(ctx) {
		j.Say("the server at %s does not join, because it is no member of the datastore of node %s\n  To join it all the same, add --address %[3]s",
			j.Address, j.sibling.Node.ID, escape.Shell(j.Address))
		j.place, j.Node, j.Address, j.trial, j.replacesFile = *j.sibling.place, "", "", datastore.Trial{}, false
		return j.withExistingFile(ctx)
	}
	if j.renamed != "" {
		j.Say("%s", j.renamed)
	}
	if needsCertificate {
		j.asked.Driver, j.asked.Marks, j.asked.Alone = file.datastore.Driver, j.trial.Marks, j.trial.Alone
		if invited, err = j.getCertificate(ctx, file.tls()); err != nil {
			return err
		}
	}
	written, err := file.write()
	if err != nil {
		return fmt.Errorf("%w\n  Repeat this command, which does not count as another use of the invitation", err)
	}
	j.Say("wrote %s", strings.Join(written, ", "))
	return j.start(ctx, invited, "restart")
}

// withExistingFile keeps the existing config file, and gets a certificate for the configured node if necessary.
func (j *joiner) withExistingFile(ctx context.Context) error {
	path := j.place.File()
	again := "  To configure the agent again, move that file away and repeat this command.\n" +
		"  For a second node on this machine, add --node NAME"
	if j.Dir != "" {
		again += ", and give another --dir"
	}
	c, err := config.LoadAgent(path, nil)
	switch {
	case err != nil:
		return fmt.Errorf("%w\n%s", err, again)
	case !c.TLS.Used():
		return fmt.Errorf("%s exists, and has no tls block\n%s", path, again)
	case j.Node != "" && j.Node != c.Node.ID:
		return fmt.Errorf("%s exists, and is for node %s\n%s", path, c.Node.ID, again)
	case j.contradicts(c.Datastore):
		return fmt.Errorf("%s exists, and its datastore block conflicts with the flags\n  To change a setting, edit the file.\n%s", path, again)
	}
	j.asked.Node = c.Node.ID
	certified := j.plane.ownerOf(ctx, c.TLS) == record.NodeKey{Cluster: c.Node.Cluster, Node: c.Node.ID}
	invited, err := j.check(ctx)
	switch {
	case err == nil && invited.Cluster != c.Node.Cluster:
		return fmt.Errorf("%s exists, and is for cluster %s\n  The invitation is for cluster %s.\n%s", path, c.Node.Cluster, invited.Cluster, again)
	case certified && (admitsNoMore(err) || err == nil && invited.Repeated):
		j.Say("kept %s and the certificate: this machine has joined before\n  To change the agent's settings, edit that file.", path)
		invited.Cluster, invited.Node = c.Node.Cluster, c.Node.ID
		return j.start(ctx, invited, "start")
	case err != nil:
		return err
	case !slices.ContainsFunc(c.Replicas, func(url string) bool { return slices.Contains(j.plane.Servers, strings.TrimRight(url, "/")) }):
		j.Say("warning: %s lists none of the given URLs in the setting \"replicas\"", path)
	}
	if c.Datastore != nil {
		j.trial, _, _ = login.Try(ctx, *c.Datastore, j.Secret) // a node whose datastore is down still needs its certificate
		j.asked.Driver, j.asked.Marks, j.asked.Alone = c.Datastore.Driver, j.trial.Marks, j.trial.Alone
	}
	if invited, err = j.getCertificate(ctx, c.TLS); err != nil {
		return err
	}
	j.Say("kept %s, and wrote the certificate %s", path, c.TLS.CertFile)
	return j.start(ctx, invited, "reload-or-restart")
}

// contradicts reports whether the flags conflict with the driver, address, user or allowed actions of an existing config file.
// d is nil if the file has no datastore block.
func (j *joiner) contradicts(d *config.Datastore) bool {
	if d == nil {
		d = &config.Datastore{Driver: none}
	}
	sorted := func(words []string) []string { return slices.Compact(slices.Sorted(slices.Values(withoutNone(words)))) }
	return cmp.Or(j.Driver, d.Driver) != d.Driver || cmp.Or(j.Address, d.Address) != d.Address || cmp.Or(j.User, d.User) != d.User ||
		j.Allow != nil && !slices.Equal(sorted(j.Allow), sorted(d.Allow))
}

// getCertificate sends the join request, and saves the node's certificate, its private key and the root certificate.
func (j *joiner) getCertificate(ctx context.Context, files config.TLS) (record.JoinAnswer, error) {
	key, request, err := ca.NewRequest()
	if err != nil {
		return record.JoinAnswer{}, err
	}
	asked := j.asked
	asked.Request = request
	joined, err := j.plane.Join(ctx, asked)
	if errors.Is(err, client.ErrNoServer) {
		return joined, fmt.Errorf("%w\n  Nothing was written.\n"+
			"  Repeat this command, which does not count as another use of the invitation", err)
	}
	if err != nil {
		return joined, explain(err)
	}
	for _, file := range []string{files.CAFile, files.CertFile, files.KeyFile} {
		err = cmp.Or(err, ca.MakeDirectory(filepath.Dir(file)))
	}
	if err := cmp.Or(err, ca.AddRoot(files.CAFile, j.plane.root), ca.SavePair(files.CertFile, []byte(joined.Certificate), files.KeyFile, key)); err != nil {
		return joined, fmt.Errorf("%w\n  Repeat this command, which does not count as another use of the invitation", err)
	}
	return joined, nil
}

// start runs "systemctl VERB" on the agent's unit, and prints the node's status. Without a unit, or with --no-start, it prints
// how to start the agent instead.
func (j *joiner) start(ctx context.Context, joined record.JoinAnswer, verb string) error {
	if j.usesSystem() {
		if err := j.pair(ctx); err != nil {
			return fmt.Errorf("%w\n  Repeat this command, which does not count as another use of the invitation", err)
		}
	}
	service := j.place.HasUnit(ctx)
	if service && !j.NoStart {
		if err := j.place.Start(ctx, j.Out, verb); err != nil {
			return err
		}
		if joined.Disabled == "" {
			joined.Status, joined.StatusReason = j.awaitAgent(ctx)
		}
	}
	switch {
	case joined.Disabled != "":
		j.Say("node %s has joined cluster %s DISABLED: %s.\nIf it belongs there: replictl node enable %[1]s -c %[2]s\n"+
			"If not: replictl node forget %[1]s -c %[2]s; then move %[4]s away, and join the right cluster", joined.Node, joined.Cluster, joined.Disabled, j.place.File())
	case joined.Status != "":
		j.Say("node %s has joined cluster %s, and is %s", joined.Node, joined.Cluster, strings.TrimSuffix(string(joined.Status)+": "+joined.StatusReason, ": "))
	default:
		j.Say("node %s has joined cluster %s", joined.Node, joined.Cluster)
	}
	// These come before the start command, because the Ansible role drops the last two lines.
	j.warnUnlessHealthy(joined)
	if j.usesSystem() {
		j.describeMachine(joined)
	}
	if hint := j.place.Unused(ctx, j.Dir); hint != "" {
		j.Say("%s", hint)
	}
	switch {
	case !service && j.replacesFile:
		j.Say("If the agent is running, stop it, because it still uses the old config file. Then start it, and keep it running:\n  %s", j.place.Command())
	case !service:
		j.Say("Start the agent, and keep it running:\n  %s", j.place.Command())
	case j.NoStart:
		j.Say("Start the agent:\n  systemctl enable --now %s", j.place.Unit())
	}
	return nil
}

// warnUnlessHealthy says what to do about a node that is not HEALTHY. That is no error: the node has joined, and it may only be waiting
// for members that a script sets up next.
func (j *joiner) warnUnlessHealthy(joined record.JoinAnswer) {
	status := cmp.Or(joined.Status, j.trial.Status)
	if status == "" || status == record.StatusHealthy {
		return
	}
	j.Say("warning: node %s is %s, which can hold up runs on its cluster", joined.Node, status)
	// If the agent has reported the trial's status, start() has printed its reason, which is newer and includes the advice.
	printed := joined.Disabled == "" && joined.Status == j.trial.Status && joined.StatusReason != ""
	if why := j.trial.Reason; why.Cause != "" && !printed {
		j.Say("  Cause: %s", why.Cause)
		if why.Advice != "" {
			j.Say("  To do: %s", why.Advice)
		}
	}
	j.Say("  You need not join again. To check the node, run: %s", j.place.Command("check"))
}

// awaitAgent waits for the agent to connect, and returns the node's status. The status is empty after a timeout, or if this
// machine did not join with this invitation.
func (j *joiner) awaitAgent(ctx context.Context) (status record.Status, reason string) {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	for {
		node, err := j.plane.CheckJoin(ctx, j.asked)
		if err == nil {
			status, reason = node.Status, node.StatusReason
		}
		if ctx.Err() == nil && !node.Repeated || status != "" && status != record.StatusUnknown {
			return status, reason
		}
		if !retry.Sleep(ctx, 200*time.Millisecond) {
			if status == "" {
				j.Say("warning: the agent has not connected within %s; see journalctl -u %s", connectTimeout, j.place.Unit())
			}
			return status, reason
		}
	}
}
