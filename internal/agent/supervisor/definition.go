package supervisor

import (
	"context"
	"time"
)

// Definition says how a supervisor will start a server the next time.
type Definition struct {
	// By is the supervisor. Name is its own name for the server, such as "redis.service".
	By   Supervisor
	Name string
	// Loaded is false if the definition is gone, or has an error.
	Loaded bool
	// Stale says what to do if its files have changed, and the supervisor has not read them yet. Otherwise it is empty.
	Stale string
	// Changed is when the definition has last changed. MayHaveChanged also counts what leaves no trace of its own.
	Changed, MayHaveChanged time.Time
	// Watch has the paths whose change may change the definition, or the start at boot.
	Watch []string

	// Before has the commands between a stop and the next start, and After those that follow the start.
	Before, Start, After []Command
	// Launch is that of the only command in Start. It is nil if it is unknown.
	Launch *Launch
	// Paths are the other paths without which the supervisor does not start the server.
	Paths []Path

	User        string // "" for root
	Groups      []string
	DynamicUser bool
	// Kept has the directories that the supervisor makes, and gives back to the user if their top has another owner. Runtime has those
	// that it makes anew.
	Kept, Runtime []string
	// Areas has the paths whose content does not simply last. The longest path counts.
	Areas                   []Area
	Sandbox                 Sandbox
	MaxOpenFiles, MaxMemory Resource
	// MaxAddresses limits the virtual memory of each process.
	MaxTasks, MaxAddresses, MaxFileSize Resource
	// Stays says where the supervisor expects the command in Start to stay.
	Stays Ground

	// Faults are those that the supervisor has found in the definition by itself.
	Faults []Fault
	// Doubts has what could not be checked, as clauses that may leave the node.
	Doubts []string

	// Container is nil unless the server runs in a container. The commands and Launch are then empty.
	Container *Container
}

// Ground is the foreground or the background.
type Ground int

// Where a command may stay.
const (
	Either Ground = iota
	InForeground
	InBackground
)

// Container is the part of a Definition that only a container has.
type Container struct {
	Env map[string]string
	Dir string
	// Args is the server's command line as the definition gives it, with the program first, or nil. An entrypoint may add to it.
	Args []string
	// Redefined is true if the next start has another command or environment than the running container.
	Redefined bool
	// NewFlags has the flags that are new in the definition's command, or have a new value. The values may be secret.
	NewFlags map[string]string
	// Prepares is true if a script runs as root before the server, and so may make directories and change owners.
	Prepares bool
	// Image is nil if the next container would have the same image.
	Image *ImageChange
	// NoNewImage says why the container cannot be created anew, or is nil.
	NoNewImage *Fault
	// Moved has the paths that a variable or a flag names, and would no longer name in the next container.
	Moved []Area
	// Boot is AtCreation if a reboot replaces the container although a restart does not, and AtRemoval if it also removes the container
	// first. BootCause is a clause that says why.
	Boot      When
	BootCause string
}

// AtBootToo reports whether a reboot causes the start of a new container, or the removal of this one.
func (c *Container) AtBootToo(start When) bool {
	return c != nil && (start == AtCreation && c.Boot != Never || start == AtRemoval && c.Boot == AtRemoval)
}

// Command is a command of a definition. Its variables are not expanded.
type Command struct {
	Key, Program string   // Key is for example ExecStart
	Args         []string // begins with the program's name
	Role         Role
	MayFail      bool
}

// Role says when a command runs.
type Role int

// The roles of a command.
const (
	Starts   Role = iota // runs the server
	Helps                // runs before or after each start
	CleansUp             // runs after a stop, and so not at a boot
)

// Launch is a command line with its surroundings.
type Launch struct {
	Args []string // without the program
	Env  map[string]string
	Dir  string // the working directory; "" if it is unknown
	// Origins has the line of each variable that comes from an environment file.
	Origins map[string]Line
}

// Line is a place in a file.
type Line struct {
	File   string
	Number int
}

// Path is a path on the machine that a definition names.
type Path struct {
	Key, Path string
	Optional  bool
	Absent    bool // true if the path must not exist
	Settings  bool // true if its content is part of the definition
}

// Area is a directory or a file, as the server sees it.
type Area struct {
	Path string
	// Source is the path on the machine that is mounted there, or "".
	Source string
	// Ends says when the server would no longer find its content. Moved is true if an edit of the definition is the cause.
	Ends  When
	Moved bool
	// Cause is a clause that says why the server's data would not last there, and Advice is another.
	Cause, Advice string
}

// When is the start that would show something.
type When int

// The starts.
const (
	Never When = iota
	AtNextStart
	AtBoot
	AtCreation // of the next container, which a restart does not cause
	AtRemoval  // of a container whose successor would otherwise get its volumes
)

// Sandbox has the parts of the file system that a supervisor closes to its processes.
type Sandbox struct {
	Hidden, ReadOnly, Writable []string
	// Bound has the mounts that show through a hidden directory. No writable path does.
	Bound []string
	// NoCode has the paths from which no code may run, and Code the exceptions.
	NoCode, Code []string
	// NoNetwork is true if the server gets a network of its own. Families has those of AF_INET and AF_INET6 that are forbidden.
	NoNetwork bool
	Families  []string
	// Advice says how to make a path writable, HiddenAdvice how to show one, and CodeAdvice how to allow its code.
	Advice, HiddenAdvice, CodeAdvice string
}

// Resource is a limit of a resource. A Max of 0 means no limit.
type Resource struct {
	Max     uint64
	Setting string
	Changed time.Time // when it may have changed, apart from the files of the definition
}

// Fault is what may keep a supervisor from starting a server. Cause and Advice are clauses, which may leave the node.
type Fault struct {
	Setting, Cause, Advice string
	When                   When
	// Certain is true if the start would fail.
	Certain bool
	// Detail has whole sentences, which stay on the node.
	Detail string
}

// Boot is what a machine's service manager knows of the next boot. The text of an error is a clause that can follow "because".
type Boot interface {
	// End returns when the boot had finished, on the monotonic clock. It returns 0 while the machine is booting.
	End(ctx context.Context) (time.Duration, error)
	Mount(ctx context.Context, point string) (Mount, error)
	// MayOvertake reports whether the boot starts both services, and does not make the first wait for the second.
	MayOvertake(ctx context.Context, service, other string) bool
	// Starts reports whether the boot may run a matching command, in a service that does not run now.
	Starts(ctx context.Context, matches func(Command) bool) bool
}

// Mount is what a service manager knows of a mount point.
type Mount struct {
	// FromTable is true if the manager has it from /etc/fstab. OwnFile is true if it has a lasting definition of its own. Noticed is true
	// if it has no definition at all.
	FromTable, OwnFile, Noticed bool
	Mounted                     time.Duration // on the monotonic clock
	ByManager                   bool          // true if the manager has mounted it
	// AtBoot reports whether anything may ask for the mount at a boot.
	AtBoot func() bool
}
