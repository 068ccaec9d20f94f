package join

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"syscall"

	"gopkg.in/yaml.v3"

	"github.com/replicante-io/playbooks/cmd/internal/setup"
	"github.com/replicante-io/playbooks/cmd/repliagent/internal/login"
	"github.com/replicante-io/playbooks/cmd/repliagent/internal/prompt"
	"github.com/replicante-io/playbooks/internal/atomicfile"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/internal/textfile"
)

// This file makes the entries for primary: hand_over, for a node that joins and for one that has joined.

// HandOverFlags are the flags that join and hand-over set-up share.
type HandOverFlags struct {
	Members                                  []string
	Clients, LeaveCommand, ArriveCommand     string
	ReplicationUser, ReplicationPasswordFile string
	AdminUser, AdminPasswordFile, OptionFile string
}

func (f HandOverFlags) given() bool { return !reflect.ValueOf(f).IsZero() }

// The names of the actions that move the clients.
const leaveAction, arriveAction = "clients-leave", "clients-arrive"

// handOverDraft is the section hand_over before it is written.
type handOverDraft struct {
	section  config.HandOver
	commands map[string]string // shell commands, by the names of their actions
}

// askForHandOver completes a section, which may have earlier values. The block is the node's present one.
func askForHandOver(ctx context.Context, t *prompt.Terminal, f HandOverFlags, block config.Datastore, passwords *login.Passwords,
	secret func(*config.Secret) func() (string, error)) (*handOverDraft, error) {
	d := &handOverDraft{section: *cmp.Or(block.HandOver, &config.HandOver{})}
	h := &d.section
	store, err := login.Open(block, secret, nil)
	if err != nil {
		return nil, err
	}
	defer store.Close()
	found, err := store.FindMembers(ctx)
	switch {
	case errors.Is(err, errors.ErrUnsupported):
		return nil, errors.New("this datastore needs no hand-over by the agents, or has none; that is only for PostgreSQL, MySQL and MariaDB with plain replication, outside containers")
	case f.Members != nil:
		h.Members = f.Members
	case err == nil && len(found)+len(h.Members) > 0:
		h.Members = slices.Compact(slices.Sorted(slices.Values(append(found, h.Members...))))
	default:
		if h.Members, err = askForMembers(ctx, t, h.Members, cmp.Or(err, errors.New("this server has no replica that is connected"))); err != nil {
			return nil, err
		}
	}
	h.OptionFile, h.Admin.User = cmp.Or(f.OptionFile, h.OptionFile), cmp.Or(f.AdminUser, h.Admin.User)
	if err := d.askForClients(ctx, t, f); err != nil {
		return nil, err
	}
	if h.Admin.Password, err = keepFile(passwords, "admin.pw", f.AdminPasswordFile, h.Admin.Password); err != nil {
		return nil, err
	}
	if h.Replication.Password, err = keepFile(passwords, replicationFile, f.ReplicationPasswordFile, h.Replication.Password); err != nil {
		return nil, err
	}
	h.Replication.User = cmp.Or(f.ReplicationUser, h.Replication.User)
	return d, d.askForReplication(ctx, t, passwords)
}

// askForMembers is for members that cannot be found. The earlier ones may be nil.
func askForMembers(ctx context.Context, t *prompt.Terminal, earlier []string, why error) ([]string, error) {
	switch {
	case len(earlier) > 0:
		t.Say("warning: the list of members stays, because they cannot be found: %s. To change it, give --members", why)
		return earlier, nil
	case !t.Interactive:
		return nil, fmt.Errorf("the other members cannot be found: %w\n  Name them with --members", why)
	}
	t.Say("The other members cannot be found: %s.", why)
	answer, err := t.Ask(ctx, "Addresses of the primary and of all its replicas, as HOST:PORT:")
	return strings.Fields(strings.ReplaceAll(answer, ",", " ")), err
}

const replicationFile = "replication.pw"

// keepFile keeps the password in a file, or returns the earlier reference if the path is "".
func keepFile(passwords *login.Passwords, name, path string, earlier *config.Secret) (*config.Secret, error) {
	if path == "" {
		return earlier, nil
	}
	password, err := prompt.ReadFile(path)
	return passwords.Keep(name, password), err
}

func (d *handOverDraft) askForClients(ctx context.Context, t *prompt.Terminal, f HandOverFlags) (err error) {
	h := &d.section
	switch unsaid := f.Clients+f.LeaveCommand+f.ArriveCommand == ""; {
	case unsaid && h.Clients+h.Leave != "":
		return nil
	case unsaid && t.Interactive:
		t.Say("After a hand-over, the clients must reach the new primary. They do so by themselves if their connection string lists all servers,\n" +
			"or if a proxy checks the role. Otherwise two commands of yours move them, for example by a virtual address.")
		if f, err = promptForClients(ctx, t); err != nil {
			return err
		}
	}
	switch byCommands := f.LeaveCommand != "" && f.ArriveCommand != ""; {
	case byCommands && f.Clients == "":
		h.Clients, h.Leave, h.Arrive = "", leaveAction, arriveAction
		d.commands = map[string]string{leaveAction: f.LeaveCommand, arriveAction: f.ArriveCommand}
		return errors.Join(checkCommand(ctx, f.LeaveCommand), checkCommand(ctx, f.ArriveCommand))
	case f.Clients == config.ClientsFindPrimary && f.LeaveCommand+f.ArriveCommand == "":
		h.Clients, h.Leave, h.Arrive = f.Clients, "", ""
		return nil
	}
	return errors.New("say how clients find the new primary\n  Give either --clients find_primary, or both --leave-command and --arrive-command")
}

func promptForClients(ctx context.Context, t *prompt.Terminal) (f HandOverFlags, err error) {
	switch byThemselves, err := t.Confirm(ctx, "Do the clients find the primary by themselves?"); {
	case err != nil:
		return f, err
	case byThemselves:
		return HandOverFlags{Clients: config.ClientsFindPrimary}, nil
	}
	if f.LeaveCommand, err = t.Ask(ctx, "Shell command that takes the clients away from this server:"); err == nil {
		f.ArriveCommand, err = t.Ask(ctx, "Shell command that brings them to this server:")
	}
	return f, err
}

func (d *handOverDraft) askForReplication(ctx context.Context, t *prompt.Terminal, passwords *login.Passwords) (err error) {
	login := &d.section.Replication
	switch {
	case login.User != "":
		return nil
	case !t.Interactive:
		return errors.New("every member needs the login with which it would replicate\n  Give --replication-user and --replication-password-file")
	}
	for login.User == "" && err == nil {
		login.User, err = t.Ask(ctx, "User with which the replicas replicate:")
	}
	if err != nil || login.Password != nil {
		return err
	}
	password, err := t.AskSecret(ctx, "Its password:")
	login.Password = passwords.Keep(replicationFile, password)
	return err
}

// into returns the text of an agent's file with the section. It keeps the comments, and the keys that the draft does not set.
func (d *handOverDraft) into(text string, primary config.Choices) (string, error) {
	var file yaml.Node
	if err := yaml.Unmarshal([]byte(text), &file); err != nil {
		return "", err
	}
	var problems []error
	set := func(path, value string) {
		problems = append(problems, setKey(file.Content[0], strings.Split(path, "."), value))
	}
	setText := func(key, value string) {
		if value != "" {
			value = setup.YAML(value)
		}
		set("datastore.hand_over."+key, value)
	}
	setSecret := func(key string, s *config.Secret) {
		if s != nil && s.File != "" {
			set("datastore.hand_over."+key, "{file: "+setup.YAML(s.File)+"}")
		}
	}
	if len(primary) > 1 {
		set("datastore.primary", "["+setup.YAML(primary...)+"]")
	} else {
		set("datastore.primary", config.PrimaryHandOver)
	}
	h := &d.section
	set("datastore.hand_over.members", "["+setup.YAML(h.Members...)+"]")
	for _, pair := range [][2]string{{"clients", h.Clients}, {"leave", h.Leave}, {"arrive", h.Arrive}, {"option_file", h.OptionFile},
		{"replication.user", h.Replication.User}, {"admin.user", h.Admin.User}} {
		setText(pair[0], pair[1])
	}
	setSecret("replication.password", h.Replication.Password)
	setSecret("admin.password", h.Admin.Password)
	for _, name := range slices.Sorted(maps.Keys(d.commands)) {
		set("actions."+name, "{effect: none, command: [/bin/sh, -c, "+setup.YAML(d.commands[name])+"]}")
	}
	var out bytes.Buffer
	encoder := yaml.NewEncoder(&out)
	encoder.SetIndent(2)
	err := errors.Join(append(problems, encoder.Encode(&file), encoder.Close())...)
	return out.String(), err
}

// setKey gives the key at a path a value in YAML, or removes that key if the value is "".
func setKey(mapping *yaml.Node, path []string, value string) error {
	if mapping.Kind != yaml.MappingNode {
		return fmt.Errorf("the key %s cannot be added below line %d, which is no plain mapping", path[0], mapping.Line)
	}
	at := 0
	for at < len(mapping.Content) && mapping.Content[at].Value != path[0] {
		at += 2
	}
	switch {
	case value == "" && at == len(mapping.Content):
		return nil
	case value == "" && len(path) == 1:
		mapping.Content = slices.Delete(mapping.Content, at, at+2)
		return nil
	case at == len(mapping.Content):
		mapping.Content = append(mapping.Content, &yaml.Node{Kind: yaml.ScalarNode, Value: path[0]}, &yaml.Node{Kind: yaml.MappingNode})
	}
	if below := mapping.Content[at+1]; len(path) > 1 {
		if below.Tag == "!!null" {
			*below = yaml.Node{Kind: yaml.MappingNode}
		}
		return setKey(below, path[1:], value)
	}
	var parsed yaml.Node
	err := yaml.Unmarshal([]byte(value), &parsed)
	if err == nil {
		mapping.Content[at+1] = parsed.Content[0]
	}
	return err
}

// reportHandOver tests this node's part of a hand-over, and prints what is missing.
func reportHandOver(ctx context.Context, t *prompt.Terminal, block config.Datastore, secret func(*config.Secret) func() (string, error)) error {
	store, err := login.Open(block, secret, nil)
	if err != nil {
		return err
	}
	defer store.Close()
	t.Say("the members for hand-overs are %s", strings.Join(block.HandOver.Members, ", "))
	problems, ofRights := store.HandOverProblems(ctx)
	for _, problem := range problems {
		t.Say("warning: %s", problem)
	}
	if ofRights {
		t.Say("The least rights that the agent needs:\n\n  %s\n", strings.ReplaceAll(store.Rights(), "\n", "\n  "))
	}
	t.Say("Once all members are set up, test the whole hand-over with: replictl plan builtin.switchover")
	return nil
}

// SetUpHandOver adds primary: hand_over to the file of a node that has joined, and restarts its packaged agent.
func SetUpHandOver(ctx context.Context, path string, f HandOverFlags, secret func(*config.Secret) func() (string, error), t *prompt.Terminal) error {
	c, err := config.LoadAgent(path, nil)
	switch {
	case err != nil:
		return err
	case c.Datastore == nil:
		return errors.New(path + " has no datastore block")
	case c.Datastore.Replace.HandOver != "":
		return errors.New(path + " names an action in datastore.replace.hand_over\n  Remove that key to let the agents hand over instead")
	}
	passwords := login.Passwords{Dir: filepath.Dir(path)}
	draft, err := askForHandOver(ctx, t, f, *c.Datastore, &passwords, secret)
	if err != nil {
		return fmt.Errorf("%w\nNothing was written", err)
	}
	text, err := textfile.ReadFile(path, textfile.MaxSize)
	if err != nil {
		return err
	}
	primary := config.Choices{config.PrimaryHandOver}
	if c.Datastore.Primary.Has(config.PrimaryInPlace) {
		primary = append(primary, config.PrimaryInPlace)
	}
	edited, err := draft.into(string(text), primary)
	if err == nil {
		c, err = replaceFile(path, edited, passwords.ByPath)
	}
	if err != nil {
		return fmt.Errorf("%w\n%s is unchanged", err, path)
	}
	t.Say("wrote %s", strings.Join(append([]string{path}, slices.Sorted(maps.Keys(passwords.ByPath))...), ", "))
	if len(primary) > 1 {
		t.Say("the primary still stops in place if its hand-over is refused; to prevent that, remove in_place from datastore.primary")
	}
	if err := reportHandOver(ctx, t, *c.Datastore, secret); err != nil {
		return err
	}
	return restartIdleAgent(ctx, t, path)
}

// replaceFile replaces an agent's file if the new text is valid, and writes its passwords first. All get the owner of the old file.
func replaceFile(path, text string, passwords map[string]string) (c config.Agent, err error) {
	if path, err = filepath.EvalSymlinks(path); err != nil {
		return c, err
	}
	old, err := os.Stat(path)
	if err != nil {
		return c, err
	}
	owner := old.Sys().(*syscall.Stat_t)
	own := func(draft string) error { return os.Chown(draft, int(owner.Uid), int(owner.Gid)) }
	err = atomicfile.WritePrepared(path, []byte(text), old.Mode().Perm(), func(draft string) error {
		if c, err = config.LoadAgent(draft, nil); err != nil {
			return errors.New(strings.ReplaceAll(err.Error(), draft, "the new text"))
		}
		for file, password := range passwords {
			err = errors.Join(err, atomicfile.WritePrepared(file, []byte(password+"\n"), 0o600, own))
		}
		return errors.Join(err, own(draft))
	})
	return c, err
}

// restartIdleAgent restarts the packaged service that reads a file, unless it is running an action.
func restartIdleAgent(ctx context.Context, t *prompt.Terminal, path string) error {
	for _, place := range setup.AgentPlaces() {
		if place.File() != path || !place.HasUnit(ctx) || !setup.Running(ctx, place.Unit()) {
			continue
		}
		if status, _ := exec.CommandContext(ctx, "systemctl", "show", "--value", "--property=StatusText", place.Unit()).Output(); strings.TrimSpace(string(status)) != "idle" {
			t.Say("The agent is running an action. When that has ended, run: systemctl restart %s", place.Unit())
			return nil
		}
		t.Say("restarting %s", place.Unit())
		return setup.Run(ctx, "systemctl", "restart", place.Unit())
	}
	t.Say("Restart the agent while it runs no action.")
	return nil
}

// FindFile returns the file of this machine's only node for which fits() is true.
func FindFile(ctx context.Context, fits func(*config.Agent) bool) (string, error) {
	var files []string
	for _, n := range findNodes(ctx) {
		if fits(n.Agent) {
			files = append(files, n.file)
		}
	}
	switch len(files) {
	case 0:
		return "", errors.New("no such node was found on this machine\n  Run this command as root, or name the agent's file with --config")
	case 1:
		return files[0], nil
	}
	return "", errors.New("this machine has several such nodes\n  Name one of these files with --config: " + strings.Join(files, ", "))
}
