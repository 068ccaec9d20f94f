// Package setup contains the code that "replicore init", "replicore apply" and "repliagent join" share. It chooses directories and starts services.
package setup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/internal/atomicfile"
	"github.com/replicante-io/playbooks/internal/escape"
)

// systemConfig is the config directory of the systemd units.
const systemConfig = "/etc/replicante"

// Place is where a program keeps its files.
type Place struct {
	Program string
	Config  string // the directory of its configuration
	Data    string // the directory that it writes to
	// Instance names an instance of the program's template unit. It is empty for the plain unit.
	Instance string
}

// The directories of root's agents. The first node of a machine has systemConfig and AgentData. Each further node has its own
// directory in nodesConfig and in nodesData, as repliagent@.service says.
const (
	AgentData   = "/var/lib/replicante-agent"
	nodesConfig = systemConfig + "/nodes"
	nodesData   = "/var/lib/replicante-nodes"
)

// AgentPlace returns the place of an instance of repliagent@.service. Without an instance, it returns that of repliagent.service.
func AgentPlace(instance string) Place {
	if instance == "" {
		return Place{Program: "repliagent", Config: systemConfig, Data: AgentData}
	}
	return Place{Program: "repliagent", Config: filepath.Join(nodesConfig, instance), Data: filepath.Join(nodesData, instance), Instance: instance}
}

// AgentPlaces returns the place of the first node, followed by those of the further nodes. Their config files may be missing.
func AgentPlaces() []Place {
	places := []Place{AgentPlace("")}
	further, _ := os.ReadDir(nodesConfig) // it is missing on a machine with one node
	for _, dir := range further {
		places = append(places, AgentPlace(dir.Name()))
	}
	return places
}

// AgentUnit returns the unit of the agent that has the given data directory.
func AgentUnit(dataDir string) string {
	if filepath.Dir(filepath.Clean(dataDir)) == nodesData {
		return AgentPlace(filepath.Base(dataDir)).Unit()
	}
	return AgentPlace("").Unit()
}

// PlaceOf chooses a program's directories. If dir is set, all files go there. Otherwise root uses /etc/replicante and systemData,
// and other users use $XDG_DATA_HOME/replicante/<own>.
func PlaceOf(program, dir, systemData, own string) (Place, error) {
	if dir == "" && os.Geteuid() == 0 {
		return Place{Program: program, Config: systemConfig, Data: systemData}, nil
	}
	if dir == "" {
		data := os.Getenv("XDG_DATA_HOME")
		if !filepath.IsAbs(data) {
			home, err := os.UserHomeDir()
			if err != nil {
				return Place{}, fmt.Errorf("%w; name a directory with --dir", err)
			}
			data = filepath.Join(home, ".local", "share")
		}
		dir = filepath.Join(data, "replicante", own)
	}
	dir, err := filepath.Abs(dir)
	return Place{Program: program, Config: dir, Data: dir}, err
}

// File returns the path of the program's configuration.
func (p Place) File() string { return filepath.Join(p.Config, p.Program+".yaml") }

// Unit returns the name of the program's unit, without ".service".
func (p Place) Unit() string { return strings.TrimSuffix(p.Program+"@"+p.Instance, "@") }

// isSystem reports whether the place is one that the packaged units use.
func (p Place) isSystem() bool { return p.Config == systemConfig || p.Instance != "" }

// Unused returns a hint to use sudo if root could run the program as a systemd service, but this user cannot. Otherwise it returns
// "". dir is the value of --dir.
func (p Place) Unused(ctx context.Context, dir string) string {
	if dir != "" || p.isSystem() || !hasUnit(ctx, p.Program) {
		return ""
	}
	return "You are not root, so the service " + p.Program + " is not used. To use the service, repeat this command with sudo."
}

// HasUnit reports whether systemd is running and has a unit that uses the configuration in p.Config.
func (p Place) HasUnit(ctx context.Context) bool {
	if !p.isSystem() {
		return false
	}
	return hasUnit(ctx, p.Unit()) || hasSystemd() && Run(ctx, "systemctl", "daemon-reload") == nil && hasUnit(ctx, p.Unit())
}

func hasSystemd() bool {
	_, err := os.Stat("/run/systemd/system")
	return err == nil
}

func hasUnit(ctx context.Context, program string) bool {
	return hasSystemd() && Run(ctx, "systemctl", "cat", program+".service") == nil
}

// Running reports whether a unit has a process, even if that has not yet said that it is ready.
func Running(ctx context.Context, unit string) bool {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	pid, err := exec.CommandContext(ctx, "systemctl", "show", "--value", "--property=MainPID", unit+".service").Output()
	return err == nil && strings.TrimSpace(string(pid)) != "0"
}

// Start enables the program's unit, and then runs "systemctl VERB" on it.
func (p Place) Start(ctx context.Context, out io.Writer, verb string) error {
	if err := Enable(ctx, p.Unit(), verb); err != nil {
		return fmt.Errorf("%w\nThe files are complete. See journalctl -u %s, and repeat this command", err, p.Unit())
	}
	fmt.Fprintf(out, "service %s runs, and starts at boot\n", p.Unit())
	return nil
}

// Enable makes a service start at boot, even if the power fails at once. It then runs systemctl with the arguments and the unit's name.
func Enable(ctx context.Context, service string, args ...string) error {
	unit := service + ".service"
	if err := Run(ctx, "systemctl", "enable", unit); err != nil {
		return err
	}
	// systemctl does not sync its link. The directory may be missing if the user has changed the unit's target.
	if err := atomicfile.SyncDirectory("/etc/systemd/system/multi-user.target.wants"); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return Run(ctx, "systemctl", append(args, unit)...)
}

// Command returns the command line that starts the program, with words such as "server" before its flags.
func (p Place) Command(words ...string) string {
	program := p.Program
	if self, err := os.Executable(); err == nil {
		found, _ := exec.LookPath(program)
		found, _ = filepath.EvalSymlinks(found)
		if found != self {
			program = self
		}
	}
	return escape.Shell(slices.Concat([]string{program}, words, []string{"--config", p.File()})...)
}

// Run runs a system command. If the command fails, the error includes its output.
func Run(ctx context.Context, program string, args ...string) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	if printed, err := exec.CommandContext(ctx, program, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s %s: %w: %s", program, strings.Join(args, " "), err, strings.TrimSpace(string(printed)))
	}
	return nil
}

var (
	plainValue = regexp.MustCompile(`^[A-Za-z/][A-Za-z0-9_/.@+-]*$`)
	keyword    = regexp.MustCompile(`^(?i:true|false|null|yes|no|on|off|y|n)$`)
)

// YAML formats the strings as YAML values, separated by commas.
func YAML(texts ...string) string {
	values := make([]string, len(texts))
	for i, text := range texts {
		values[i] = text
		if !plainValue.MatchString(text) || keyword.MatchString(text) {
			var quoted strings.Builder
			encoder := json.NewEncoder(&quoted)
			encoder.SetEscapeHTML(false)
			_ = encoder.Encode(text) // encoding a string cannot fail
			values[i] = strings.TrimSpace(quoted.String())
		}
	}
	return strings.Join(values, ", ")
}
