package join

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/replicante-io/playbooks/cmd/repliagent/internal/login"
	"github.com/replicante-io/playbooks/cmd/repliagent/internal/prompt"
	"github.com/replicante-io/playbooks/internal/agent/datastore"
	"github.com/replicante-io/playbooks/internal/config"
)

// The values of --driver that name no datastore.
const (
	none    = "none"
	service = "service"
)

func withoutNone(words []string) []string {
	if slices.Equal(words, []string{none}) {
		return []string{}
	}
	return words
}

// interview fills in the datastore block of a draft. It uses the flags, inspects the machine, and prompts the user.
type interview struct {
	Options
	*prompt.Terminal
	file   *draft
	others []node // the other nodes of the machine
}

// run completes the draft, tests it against the datastore, and returns the result of the test.
func (i *interview) run(ctx context.Context) (trial datastore.Trial, err error) {
	defer func() { err = login.WithFlags(err) }()
	if i.Driver == none {
		if len(withoutNone(i.Allow)) > 0 {
			return trial, errors.New("--allow needs a driver\n  To manage a plain systemd unit, give --driver service --unit NAME")
		}
		_, err := i.file.load()
		return trial, err
	}
	dialog := &login.Dialog{Terminal: i.Terminal, Block: &i.file.datastore, Passwords: &i.file.passwords, Validate: i.file.load,
		RightsIntro: "Any user with these rights will do:"}
	for _, other := range i.others {
		if d := other.Datastore; d != nil && d.Sentinel != nil {
			dialog.TakenSentinels = append(dialog.TakenSentinels, d.Sentinel.Address)
		}
	}
	if err := cmp.Or(dialog.TakeFlags(i.Flags), i.takeActionFlags()); err != nil {
		return trial, err
	}
	server, err := dialog.FindServer(ctx, func(found []datastore.Found) (int, error) {
		return askWhich(ctx, i.Terminal, &i.Options, found, "Which one is node "+i.file.node.Node+"?")
	})
	if err == nil && server != nil && server.Unreachable != nil {
		err = fmt.Errorf("the server cannot be managed, because %w\n  To join it all the same, give --driver, --address and --restart-command", server.Unreachable)
	} else if err == nil {
		trial, err = dialog.LogIn(ctx)
	}
	switch {
	case errors.Is(err, login.ErrNoServer):
		return trial, fmt.Errorf("%w\n  For a datastore without a driver, give --driver service --unit NAME, or --driver none", err)
	case errors.Is(err, datastore.ErrLoginDelayed):
		return trial, fmt.Errorf("%w\n  Then repeat this command, with a new invitation if this one has expired", err)
	case err != nil:
		return trial, err
	}
	i.show(&trial)
	if err := i.askWhatIsAllowed(ctx, &trial); err != nil {
		return trial, err
	}
	if err := i.setUpHandOver(ctx); err != nil {
		return trial, err
	}
	if err := i.askToShowLog(ctx); err != nil {
		return trial, err
	}
	if trial, _, err = dialog.Try(ctx); err != nil {
		return trial, err
	}
	for _, warning := range trial.Warnings {
		i.Say("warning: %s", warning)
	}
	if i.file.handOver == nil {
		return trial, nil
	}
	block, err := i.file.load()
	if err == nil {
		err = reportHandOver(ctx, i.Terminal, block, i.file.passwords.Secret)
	}
	return trial, err
}

// takeActionFlags copies the flags that configure the built-in actions to the draft.
func (i *interview) takeActionFlags() error {
	store := &i.file.datastore
	store.Unit, store.Packages = i.Unit, withoutNone(i.Packages)
	if i.HandOver.given() && i.Primary != config.PrimaryHandOver {
		return errors.New("the flags for clients, members and logins of a hand-over need --primary hand_over")
	}
	switch i.Primary {
	case config.PrimaryInPlace:
		store.Primary = config.Choices{i.Primary}
	case "", "skip", config.PrimaryHandOver:
	default:
		return fmt.Errorf("--primary must be hand_over, in_place or skip, not %q", i.Primary)
	}
	i.file.restart = i.RestartCommand
	return nil
}

// askWhich asks the user which of the detected servers this node represents, and returns its index.
func askWhich(ctx context.Context, t *prompt.Terminal, o *Options, found []datastore.Found, question string) (int, error) {
	which, others := "", "To add another server as a separate node, join again with its flags and --node NAME."
	switch {
	case o.usesSystem():
		which, others = " that have not joined", "To add another server as a separate node, join again."
	case o.Dir != "":
		others = "To add another server as a separate node, join again with its flags, --node NAME and --dir DIRECTORY."
	}
	list := fmt.Sprintf("this machine has %d datastores%s, and a node is one of them:%s", len(found), which, login.List(found))
	if !t.Interactive {
		return 0, errors.New(list + "\nChoose a server by adding its flags to the command. " + others)
	}
	t.Say("%s\n%s", list, others)
	for {
		answer, err := t.Ask(ctx, fmt.Sprintf("%s [1-%d]", question, len(found)))
		if n, _ := strconv.Atoi(answer); err != nil || n >= 1 && n <= len(found) {
			return n - 1, err
		}
	}
}

// show prints what the test connection has detected. It also copies the detected unit, packages and log to the draft, unless flags set them.
func (i *interview) show(trial *datastore.Trial) {
	store := &i.file.datastore
	store.Unit, store.LogFile = cmp.Or(store.Unit, trial.Unit), trial.LogFile
	if store.Packages == nil {
		store.Packages = trial.Packages
	}
	text := "found " + trial.Product
	if store.Address != "" {
		text += " on " + store.Address
	}
	if c := store.Container; c != nil {
		text += ", container " + c.Name
		if c.Service != "" {
			text += " of " + strings.Join(c.Files, " and ")
		}
	}
	if store.Unit != "" {
		text += ", unit " + store.Unit
	}
	if len(store.Packages) > 0 {
		text += ", packages " + strings.Join(store.Packages, " ")
	}
	if store.LogFile != "" {
		text += ", log " + store.LogFile
	}
	i.Say("%s", text)
}
