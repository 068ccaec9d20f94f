package driver

import (
	"net"
	"regexp"

	"github.com/replicante-io/playbooks/internal/agent/logcause"
	"github.com/replicante-io/playbooks/internal/agent/needs"
	"github.com/replicante-io/playbooks/internal/release"
	"github.com/replicante-io/playbooks/record"
)

// Kind describes a driver. Its release series are in the file products.yaml of its folder; see package release.
type Kind struct {
	Name string
	// Address is an example value of datastore.address. It is empty if the driver needs no address.
	Address string
	// Socket matches the base name of the server's Unix socket. It is nil if the driver cannot use one.
	Socket *regexp.Regexp
	// AdmitsSystemUsers is true if a system user may have a login at that socket without a password.
	AdmitsSystemUsers bool
	// OwnLogin returns what the files of a server or a companion offer for a login. It may be nil. See Borrowed.
	OwnLogin func(*needs.Process) OwnLogin
	// LoginHarm returns what it means for the next start that the server has refused that login with an error, or nil. It may be nil.
	LoginHarm func(OwnLogin, error) *record.Harm
	// Volatile is the CauseID of the obstacle that datastore.accept: volatile_data answers, or "".
	Volatile string
	// LogName matches the base name of the server's log among the files that the server keeps open. It may be nil. See also LogFinder.
	LogName *regexp.Regexp
	// LocalLogin is true if the driver sends its password only to the node's own server.
	LocalLogin bool
	// Logins are the variables of a container that may hold a login, the likeliest first. See Borrowed.
	Logins []LoginVariables
	// Programs are the process, script or class names by which repliagent join finds the server.
	Programs []string
	// OtherPortsFirst is true if a starting server may listen on other ports long before its address, as Galera does for a state transfer.
	OtherPortsFirst bool
	// ReleaseIn returns the release of a program, given the texts with a version that are compiled into it. The result has no version if
	// the texts do not tell. It may be nil.
	ReleaseIn func(texts []string) release.Release
	// Routers are programs of the product that have no data. Their agents have the driver service, and ReleaseIn reads their version.
	Routers []string
	// AskForTime are programs that extend their supervisor's timeouts while they need longer.
	AskForTime []string
	// UnfitPlugins returns the descriptor of each installed plugin with which a version of a package would not start. It returns nothing
	// for the packages of other products. It may be nil.
	UnfitPlugins func(name, version string) (paths []string, err error)
	// Log has the server's own words in its log.
	Log logcause.Dialect
	// Companion is the zero value if the server has no helper process.
	Companion Companion
	// Manages names the program that the manager runs, such as Patroni's postgres. It applies only if Manager is true. Processes of
	// that program do not count as separate servers.
	Manages string
	// ManagedSocket is the key of datastore.options that names the Unix socket of that program.
	ManagedSocket string
	// DependsOn returns the driver of the service without whose quorum the server with this process takes no writes, or "". It may be nil.
	DependsOn func(pid int) string
	// Options are the keys of datastore.options that the driver accepts.
	Options []string
	// Sections names this driver's own subsections of "datastore" in the config file. See Config.Keys.
	Sections []string
	// Rewrites has patterns for the base names of files that every such server writes itself. The agent refuses to watch them.
	Rewrites []string
	// Individual names the attributes and settings that differ between the nodes of a healthy cluster: addresses, IDs, counters, and
	// values that follow from a role. A comparison of nodes leaves them out.
	Individual []string
	// Restarts is true if the driver implements Restarter. The agent validates its file with this before it opens the driver.
	Restarts bool
	// Moves is true if the driver implements Mover. FenceRestarts is true if its hand-over restarts the old primary.
	Moves, FenceRestarts bool
	// Pauses names the failover manager that a Pauser keeps from replacing a primary that stops in place.
	Pauses string
	// Manager is true if the address belongs to a manager process, such as Patroni. The server may keep serving while its manager is
	// down, so Status itself has to find out whether the server is down.
	Manager bool
	// Elects is true if the members or their manager assign the primary's role. See record.Upkeep.Elects.
	Elects bool
	// PeersVerify is true if the driver may set Presented.PeersVerify. Each start check then reads the certificates.
	PeersVerify bool
	// StartTLS is set if the protocol begins in plain text. See Config.ReadChain.
	StartTLS func(net.Conn) error
	// IsFull reports whether an error of Status means that the server has no free connection. It may be nil.
	IsFull func(error) bool
	// Rights returns the commands that grant a user the minimum rights for the driver. PASSWORD is a placeholder in these commands.
	Rights func(c Config) string
	// Open validates the configuration, and returns a driver that has not connected yet. The agent calls Open again when a password
	// or a certificate changes. Before a hand-over or a stop, it also opens a second driver for a single call of Status.
	Open func(c Config) (Driver, error)
}

// Companion describes a helper process beside the server, such as a Sentinel.
type Companion struct {
	// Name is for people, and Section is the one of Kind.Sections that has the companion's address and password.
	Name, Section string
	// Programs are the names of its programs besides Kind.Programs.
	Programs []string
	// Is reports whether the process with this program name and title is a companion and not a server.
	Is func(program, title string) bool
	// Unnamed returns an error if the server has a companion that the agent's file does not name. The operator can mend that on the spot.
	Unnamed func(Facts) error
	// Down is the key of the reason that the companion does not answer.
	Down record.ReasonKey
}

// Check returns the error of Unnamed, if the driver has a companion.
func (c Companion) Check(f Facts) error {
	if c.Unnamed == nil {
		return nil
	}
	return c.Unnamed(f)
}

// OwnLogin is what the files of a process offer for a login to that process. Each field may be empty.
type OwnLogin struct {
	Password         string
	Certificate, Key string // the paths of the server's own files, for a server that demands a client's certificate
	Keys             map[string]string
	// Certain is true if the next start would accept Password, or would need none if that is empty.
	Certain bool
}

// LoginVariables names the variables with which an image sets up a login. The same name with _FILE names a file with the value.
type LoginVariables struct {
	User, Password string
	DefaultUser    string // if there is no variable for the user, or it is not set
}
