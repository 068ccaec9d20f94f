package config

import (
	"maps"
	"net"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/internal/yamltree"
)

// Datastore is the datastore of an agent's node.
type Datastore struct {
	Driver   string            `key:"driver" need:"write for example driver: redis" usage:"the kind of datastore, such as redis or postgresql"`
	Address  string            `key:"address" usage:"where the server on this machine listens: HOST:PORT, or the path of a socket"`
	User     string            `key:"user" usage:"the database user that the driver logs in as, on this server and on the other members"`
	Password *Secret           `key:"password" usage:"where to read the user's password"`
	TLS      *DatastoreTLS     `key:"tls" usage:"enables TLS for connections to this server and to the other members. Write {} to trust the system's roots"`
	Sentinel *Sentinel         `key:"sentinel" usage:"a Sentinel that watches this Redis server"`
	SQL      *SQL              `key:"sql" usage:"an optional login to PostgreSQL, with which the driver patroni checks what a restart changes, and sees dumps and logical consumers"`
	Options  map[string]string `key:"options" usage:"driver-specific settings, which the driver's page in the manual lists"`
	MaxLag   time.Duration     `key:"max_lag" usage:"how far a replica may lag behind its primary and still be HEALTHY. With 10s, the replica must have applied everything that the primary had 10 seconds ago (default: 10s)"`
	Interval time.Duration     `key:"interval" usage:"the longest time between two status checks (default: 5s)"`
	Timeout  time.Duration     `key:"timeout" usage:"how long a status check may take (default: 5s)"`

	RenamedCommands map[string]string `key:"renamed_commands" usage:"the new names of Redis commands that rename-command has changed on all servers, such as {CONFIG: cfg-7f3a}"`

	Unit       string     `key:"unit" usage:"the systemd unit that runs the server"`
	Container  *Container `key:"container" usage:"the container that the server runs in. If a unit or a quadlet runs the container, also name that in unit"`
	Packages   []string   `key:"packages" usage:"the datastore's packages. The upgrade action installs them, and the patch action leaves them alone. Write [none] if the datastore was not installed from packages"`
	Allow      []string   `key:"allow" empty:"unset" usage:"the built-in actions that runs may use: restart, upgrade, upgrade_series, patch, reboot, hand_over (default: none)"`
	WatchFiles []string   `key:"watch_files" empty:"unset" usage:"files that the server reads at its start, as absolute paths. The file name may be a pattern, such as *.conf. If a file's content has changed since the server started, the node needs a restart"`
	LogFile    string     `key:"log_file" usage:"the absolute path of the server's log. If the server does not start or is not healthy, the agent searches this file as the server's user, and reports only a known cause and the place of the error"`
	ShowLog    bool       `key:"show_log" usage:"if the server does not start, adds the log entry that ended it to the error and to the action's output. Logs can contain passwords and data (default: false)"`
	Primary    Choices    `key:"primary" choices:"hand_over in_place elected" empty:"unset" usage:"what runs do with a primary whose datastore has no hand-over of its own. With hand_over, the agents move the role to a replica. With in_place, the primary stops in its role. With both, it stops in place only if its hand-over is refused. Write these only if there is no automatic failover; in_place also works with repmgr. Write elected if you use the service driver and the other members choose a new primary without losing writes"`
	HandOver   *HandOver  `key:"hand_over" usage:"how the agents move the primary's role, with primary: hand_over"`
	Accept     []string   `key:"accept" choices:"manual_start volatile_data second_primary passive_start" empty:"unset" usage:"what is intended on this node, so that it causes no warning and refuses no run. Write manual_start if the server is started by hand after a boot, volatile_data if its data may lie in memory or under /tmp, second_primary if a Redis under Sentinel may start as a primary for a moment, and passive_start if a MySQL or MariaDB may come back from a crash read-only or without replication (default: none)"`
	Replace    Replace    `key:"replace" usage:"your own actions to run instead of built-in actions"`
	BeforeStop string     `key:"before_stop" usage:"the name of an action to run before the datastore stops, for example to take the node out of a load balancer"`
	AfterStart string     `key:"after_start" usage:"the name of an action to run once the datastore is healthy again. The node is not HEALTHY until this action has succeeded"`
}

// The values of datastore.accept.
const (
	AcceptManualStart   = "manual_start"
	AcceptVolatileData  = "volatile_data"
	AcceptSecondPrimary = "second_primary"
	AcceptPassiveStart  = "passive_start"
)

// Accepts reports whether datastore.accept has a value.
func (d *Datastore) Accepts(value string) bool { return slices.Contains(d.Accept, value) }

// Sentinel configures the connection to a Redis Sentinel.
type Sentinel struct {
	Address   string     `key:"address" need:"write for example address: 127.0.0.1:26379" usage:"the Sentinel's address, as HOST:PORT"`
	Name      string     `key:"name" usage:"the master name under which Sentinel monitors this server's primary (default: the only name that it monitors)"`
	User      string     `key:"user" usage:"the user that the driver logs in to Sentinel as"`
	Password  *Secret    `key:"password" usage:"where to read the Sentinel password (default: no password)"`
	Container *Container `key:"container" usage:"the container that this Sentinel runs in. An upgrade of the server's image moves it too"`
	Unit      string     `key:"unit" usage:"the systemd unit that runs the Sentinel's container"`
}

// Companion returns the section about the server's helper process, or nil.
func (d *Datastore) Companion() *Sentinel { return d.Sentinel }

// Replace names the commands that do the work of built-in actions.
type Replace struct {
	HandOver string `key:"hand_over" usage:"the name of your own action that makes another member the primary"`
	Restart  string `key:"restart" usage:"the name of your own action that restarts the datastore"`
	Upgrade  string `key:"upgrade" usage:"the name of your own action that installs the datastore's packages. It gets a version argument, which may be empty"`
	Patch    string `key:"patch" usage:"the name of your own action that installs operating system updates"`
	Reboot   string `key:"reboot" usage:"the name of your own action that reboots the machine"`
	// OwnServerOnly matters only on a machine with several nodes.
	OwnServerOnly bool `key:"own_server_only" usage:"says that your upgrade and patch actions stop and change no other server of the machine, so that runs need not hold those"`
}

// Upgrades reports whether the file allows any upgrade of the datastore's packages.
func (d *Datastore) Upgrades() bool { return d.Allows("upgrade", "upgrade_series") }

// Restarts reports whether the file allows an action that restarts the server without a reboot.
func (d *Datastore) Restarts() bool { return d.Allows("restart") || d.Upgrades() }

// Stops reports whether the file allows an action that stops the server.
func (d *Datastore) Stops() bool { return d.Restarts() || d.Allows("reboot") }

// Allows reports whether the file allows any of these built-in actions.
func (d *Datastore) Allows(words ...string) bool {
	return slices.ContainsFunc(words, func(word string) bool { return slices.Contains(d.Allow, word) })
}

// driver returns the name of the driver, or "" if d is nil.
func (d *Datastore) driver() string {
	if d == nil {
		return ""
	}
	return d.Driver
}

// WithDefaults validates a block that comes from no file, and returns a copy with the default durations.
func (d *Datastore) WithDefaults() (Datastore, error) {
	block, s := *d, &source{}
	block.complete(s)
	block.check(s, &Agent{})
	return block, s.err()
}

// complete sets the defaults. The receiver may be nil.
func (d *Datastore) complete(s *source) {
	if d == nil {
		return
	}
	for key, value := range map[string]struct {
		field    *time.Duration
		fallback time.Duration
	}{"max_lag": {&d.MaxLag, 10 * time.Second}, "interval": {&d.Interval, 5 * time.Second}, "timeout": {&d.Timeout, 5 * time.Second}} {
		if !s.given("datastore." + key) {
			*value.field = value.fallback
		} else if *value.field < 100*time.Millisecond {
			s.invalid("datastore."+key, "must be at least 100ms, not %s", yamltree.FormatDuration(*value.field))
		}
	}
	if slices.Equal(d.Packages, []string{"none"}) {
		d.Packages = []string{}
	}
	d.Unit = serviceName(d.Unit)
	d.Container.complete()
	if d.Sentinel != nil {
		d.Sentinel.Unit = serviceName(d.Sentinel.Unit)
		d.Sentinel.Container.complete()
	}
}

func serviceName(unit string) string {
	if unit == "" {
		return ""
	}
	return strings.TrimSuffix(unit, ".service") + ".service"
}

var (
	allowable   = []string{"restart", "upgrade", "upgrade_series", "patch", "reboot", "hand_over"}
	unitName    = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9:_.@\\-]{0,250}$`)
	commandName = regexp.MustCompile(`^[A-Za-z]+$`)
	packageName = regexp.MustCompile(`^[A-Za-z0-9][\w+.-]*[A-Za-z0-9+]$`)
)

// check validates the settings that all drivers share. The receiver may be nil.
func (d *Datastore) check(s *source, a *Agent) {
	if d == nil {
		return
	}
	if d.Driver == "" {
		s.invalid("datastore", "has no driver; write for example driver: redis")
	}
	if a.Probe != nil && d.Driver != "service" {
		s.invalid("probe", "the driver %s reports the facts itself; remove probe, or write driver: service", d.Driver)
	}
	d.checkConnection(s)
	for _, word := range d.Allow {
		if !slices.Contains(allowable, word) {
			s.invalid("datastore.allow", "may contain only %s, not %q", strings.Join(allowable, ", "), word)
		}
	}
	for _, word := range d.Accept {
		if known := []string{AcceptManualStart, AcceptVolatileData, AcceptSecondPrimary, AcceptPassiveStart}; !slices.Contains(known, word) {
			s.invalid("datastore.accept", "may contain only %s, not %q", strings.Join(known, ", "), word)
		}
	}
	if d.Unit != "" && !unitName.MatchString(d.Unit) {
		s.invalid("datastore.unit", "%q is not a valid systemd unit name; write for example redis-server", d.Unit)
	}
	d.Container.check(s, "datastore.container")
	d.checkPackages(s)
	d.checkWatchFiles(s)
	d.checkRenamedCommands(s)
	if d.LogFile != "" && !filepath.IsAbs(d.LogFile) {
		s.invalid("datastore.log_file", "%q is not an absolute path; write for example /var/log/redis/redis-server.log", d.LogFile)
	}
	if d.ShowLog && d.LogFile == "" && !d.Supervised() {
		s.invalid("datastore.show_log", "the agent does not know where the log is; set datastore.log_file or datastore.unit")
	}
	d.checkPrimary(s)
	for key, name := range d.actions() {
		if _, known := a.Actions[name]; name != "" && !known {
			s.invalid("datastore."+key, "there is no action %q; add it to actions, or to actions.d", name)
		} else if len(a.Actions[name].Args) > 0 {
			s.invalid("datastore."+key, "action %s declares args, which only a playbook step can pass; name an action without args", name)
		}
	}
}

// actions maps each datastore key that can name an action to its value. Unset keys map to "".
func (d *Datastore) actions() map[string]string {
	named := map[string]string{"before_stop": d.BeforeStop, "after_start": d.AfterStart, "replace.hand_over": d.Replace.HandOver,
		"replace.restart": d.Replace.Restart, "replace.upgrade": d.Replace.Upgrade, "replace.patch": d.Replace.Patch, "replace.reboot": d.Replace.Reboot}
	if h := d.HandOver; h != nil {
		named["hand_over.leave"], named["hand_over.arrive"] = h.Leave, h.Arrive
	}
	return named
}

// Passwords returns the sources of the driver's passwords, by config key.
func (d *Datastore) Passwords() map[string]Secret {
	passwords := d.HandOver.passwords()
	if d.Password != nil {
		passwords["password"] = *d.Password
	}
	if d.Sentinel != nil && d.Sentinel.Password != nil {
		passwords["sentinel.password"] = *d.Sentinel.Password
	}
	if d.SQL != nil && d.SQL.Password != nil {
		passwords["sql.password"] = *d.SQL.Password
	}
	return passwords
}

// DriverKeys returns the driver-specific settings, by config key. It leaves out the passwords.
func (d *Datastore) DriverKeys() map[string]string {
	keys := d.SQL.driverKeys()
	if s := d.Sentinel; s != nil {
		keys["sentinel.address"], keys["sentinel.name"], keys["sentinel.user"] = s.Address, s.Name, s.User
	}
	for usual, name := range d.RenamedCommands {
		keys["renamed_commands."+usual] = name
	}
	return keys
}

func (d *Datastore) checkConnection(s *source) {
	if _, _, err := net.SplitHostPort(d.Address); d.Address != "" && !filepath.IsAbs(d.Address) && (err != nil || strings.ContainsAny(d.Address, "/@")) {
		s.invalid("datastore.address", "is not a valid address; write HOST:PORT such as 127.0.0.1:6379, or the path of a socket")
	}
	if d.Password != nil {
		d.Password.check(s, "datastore.password", "password")
	}
	d.TLS.check(s, "datastore.tls")
	d.SQL.check(s)
	if sentinel := d.Sentinel; sentinel != nil {
		if _, _, ok := splitListen(sentinel.Address); !ok {
			s.invalid("datastore.sentinel", "needs an address such as 127.0.0.1:26379")
		}
		sentinel.Container.check(s, "datastore.sentinel.container")
		if sentinel.Unit != "" && (sentinel.Container == nil || !unitName.MatchString(sentinel.Unit)) {
			s.invalid("datastore.sentinel.unit", "must be the name of the unit that runs datastore.sentinel.container")
		}
		if sentinel.Password != nil {
			sentinel.Password.check(s, "datastore.sentinel.password", "password")
		}
	}
}

// checkRenamedCommands quotes no new name, because those names are secrets.
func (d *Datastore) checkRenamedCommands(s *source) {
	const key = "datastore.renamed_commands"
	seen := map[string]bool{}
	for _, written := range slices.Sorted(maps.Keys(d.RenamedCommands)) {
		usual := strings.ToUpper(written)
		switch {
		case !commandName.MatchString(usual):
			s.invalid(key, "each key must be the usual name of a command, without a subcommand; write for example {CONFIG: cfg-7f3a}")
		case seen[usual]:
			s.invalid(key, "names %s twice", usual)
		case d.RenamedCommands[written] == "":
			s.invalid(key, "has no new name for %s; the driver cannot use a command that is disabled", usual)
		}
		seen[usual] = true
	}
}

func (d *Datastore) checkWatchFiles(s *source) {
	const key, most = "datastore.watch_files", 32
	if len(d.WatchFiles) > most {
		s.invalid(key, "has %d entries, and the limit is %d; use patterns such as /etc/mysql/conf.d/*.cnf", len(d.WatchFiles), most)
	}
	for _, pattern := range d.WatchFiles {
		switch _, err := path.Match(pattern, ""); {
		case !filepath.IsAbs(pattern):
			s.invalid(key, "%q is not an absolute path; write for example /etc/redis/local.conf", pattern)
		case err != nil || strings.ContainsAny(filepath.Dir(pattern), "*?["):
			s.invalid(key, "%q is not a valid pattern; use *, ? and […] only in the file name", pattern)
		}
	}
}

func (d *Datastore) checkPackages(s *source) {
	for _, name := range d.Packages {
		if !packageName.MatchString(name) {
			s.invalid("datastore.packages", "%q is not a valid package name; write for example [redis-server, redis-tools]", name)
		}
	}
	switch {
	case d.Container != nil:
	case d.Upgrades() && d.Replace.Upgrade == "" && len(d.Packages) == 0:
		s.invalid("datastore.allow", "the upgrade action needs a list of packages to install; set datastore.packages, or replace.upgrade")
	case d.Allows("patch") && d.Replace.Patch == "" && d.Packages == nil:
		s.invalid("datastore.allow", "the patch action needs a list of packages to skip; set datastore.packages (write [none] if the datastore was not installed from packages)")
	}
}
