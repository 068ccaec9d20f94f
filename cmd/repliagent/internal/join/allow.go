package join

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/internal/agent/datastore"
	"github.com/replicante-io/playbooks/internal/config"
)

// askWhatIsAllowed determines the allowed built-in actions, the restart command, and whether a primary may stop in place.
func (i *interview) askWhatIsAllowed(ctx context.Context, trial *datastore.Trial) error {
	store := &i.file.datastore
	store.Allow = withoutNone(i.Allow)
	if i.Allow == nil && i.Interactive {
		if err := i.askForActions(ctx); err != nil {
			return err
		}
	}
	if len(store.Allow) == 0 {
		if i.Allow == nil {
			i.Say("no actions are allowed, so built-in playbooks cannot run here\n" +
				"  To allow actions, move the agent's config file away and join again.")
		}
		return nil
	}
	if store.Restarts() && !store.Supervised() && i.file.restart == "" && !trial.Restarts {
		if err := i.askForRestartCommand(ctx); err != nil {
			return err
		}
	}
	if err := checkCommand(ctx, i.file.restart); err != nil {
		return fmt.Errorf("--restart-command: %w", err)
	}
	if trial.InPlace && i.Primary == "" && i.Interactive && store.Stops() {
		return i.askAboutPrimary(ctx, trial.Pauses)
	}
	return nil
}

// askAboutPrimary asks what runs may do with a primary that has no hand-over of its own.
func (i *interview) askAboutPrimary(ctx context.Context, pauses string) error {
	store := &i.file.datastore
	choices := []string{config.PrimaryInPlace, "skip"}
	i.Say("This cluster does not move the primary's role by itself. Give the same answer on all nodes, and choose skip if it has an automatic failover.")
	if pauses != "" {
		i.Say("With %s, you can also choose in_place: the agents then pause its failover.", pauses)
	}
	if datastore.CanMove(store.Driver) && store.Container == nil {
		choices = slices.Insert(choices, 0, config.PrimaryHandOver)
		i.Say("  hand_over  a replica becomes the primary first, and writes pause for about a second")
	}
	i.Say("  in_place   the primary stops in its role, and nothing can be written until it is back\n  skip       runs leave this server out while it is the primary")
	for !slices.Contains(choices, i.Primary) {
		answer, err := i.Ask(ctx, "What may runs do with the primary? [skip]")
		if err != nil {
			return err
		}
		answer = strings.ToLower(answer)
		i.Primary = cmp.Or(map[string]string{"": "skip", "n": "skip", "no": "skip", "y": config.PrimaryInPlace, "yes": config.PrimaryInPlace}[answer], answer)
	}
	if i.Primary == config.PrimaryInPlace {
		store.Primary = config.Choices{config.PrimaryInPlace}
	}
	return nil
}

// setUpHandOver adds the section hand_over to the draft, if the user has chosen that.
func (i *interview) setUpHandOver(ctx context.Context) error {
	if i.Primary != config.PrimaryHandOver {
		return nil
	}
	block, err := i.file.load()
	if err == nil {
		i.file.handOver, err = askForHandOver(ctx, i.Terminal, i.HandOver, block, &i.file.passwords, i.file.passwords.Secret)
	}
	return err
}

// askForActions asks about each built-in action that can work on this machine.
func (i *interview) askForActions(ctx context.Context) error {
	store := &i.file.datastore
	managed := os.Geteuid() == 0 && store.Supervised()
	contained := managed && store.Container != nil
	for _, q := range []struct {
		word, question string
		possible       bool
	}{
		{"restart", "Allow restarts?", true},
		{"upgrade", "Allow upgrades of these packages?", managed && len(store.Packages) > 0},
		{"upgrade", "Allow upgrades to the image that its definition names?", contained && store.Unit+store.Container.Service != ""},
		{"patch", "Allow updates of the system's other packages?", managed && store.Packages != nil || contained},
		{"reboot", "Allow reboots?", managed},
	} {
		if !q.possible {
			continue
		}
		allowed, err := i.Confirm(ctx, q.question)
		if err != nil {
			return err
		}
		if allowed {
			store.Allow = append(store.Allow, q.word)
		}
	}
	return nil
}

// askToShowLog asks whether the error of a failed start may leave the node, if a run can start the server and its log is known.
func (i *interview) askToShowLog(ctx context.Context) error {
	store := &i.file.datastore
	known := store.Supervised() || store.LogFile != ""
	switch {
	case i.ShowLog != nil && *i.ShowLog && !known:
		return errors.New("--show-log: the server has no unit, and its log was not found\n  Join without that flag, then set datastore.log_file and show_log")
	case i.ShowLog != nil:
		store.ShowLog = *i.ShowLog
		return nil
	case !i.Interactive || !known || !store.Stops():
		return nil
	}
	i.Say("If the server does not start, a run can quote the error from the server's log. Such an entry can contain passwords or data.")
	store.ShowLog, _ = i.Confirm(ctx, "Show that entry in runs?") // the end of the input means no, for scripts that type fixed answers
	return ctx.Err()
}

func (i *interview) askForRestartCommand(ctx context.Context) (err error) {
	const why = "the server has no systemd unit of its own"
	if !i.Interactive {
		return errors.New(why + "\n  Name its unit with --unit, or give --restart-command.\n" +
			"  That command must stop the server, and start it again in the background")
	}
	i.Say("%s. Which shell command stops it, and starts it again in the background?\nThe command runs as the current user, and must also work while the server is down. Use full paths.", why)
	for i.file.restart == "" && err == nil {
		i.file.restart, err = i.Ask(ctx, "Restart command:")
		if wrong := checkCommand(ctx, i.file.restart); wrong != nil {
			i.Say("%v", wrong)
			i.file.restart = ""
		}
	}
	return err
}

// firstProgram matches a command that begins with the plain name of a program.
var firstProgram = regexp.MustCompile(`^\s*([\w./+-]+)(\s|;|$)`)

// checkCommand validates a shell command without running it. It checks the syntax, and that the first program can be started.
func checkCommand(ctx context.Context, command string) error {
	if printed, err := exec.CommandContext(ctx, "/bin/sh", "-nc", command).CombinedOutput(); err != nil {
		return errors.New(cmp.Or(strings.TrimSpace(string(printed)), err.Error()))
	}
	first := firstProgram.FindStringSubmatch(command)
	switch {
	case first == nil:
	case strings.Contains(first[1], "/") && !filepath.IsAbs(first[1]):
		return fmt.Errorf("write the full path of %s", first[1])
	case filepath.IsAbs(first[1]):
		if why := agent.WhyNoStart(first[1]); why != "" {
			return errors.New(first[1] + " " + why)
		}
	case exec.CommandContext(ctx, "/bin/sh", "-c", `command -v "$0"`, first[1]).Run() != nil:
		return fmt.Errorf("%s is not in the PATH; write its full path", first[1])
	}
	return nil
}
