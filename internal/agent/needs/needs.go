// Package needs checks whether the next start of a running server would get what it needs from the machine, also after a reboot.
//
// A driver lists the needs, and the server's supervisor adds its own. The package knows no datastore. It starts no program, writes nothing,
// binds nothing and repairs nothing, and it asks as the server's user. verdict.go decides what a failed need means.
package needs

import (
	"fmt"
	"io/fs"
	"strings"

	"github.com/replicante-io/playbooks/internal/spelling"
)

// List is what the next start of one process needs. It comes only from the process and its files, and never from the control plane.
type List struct {
	*Process
	// Companion names a helper of the node, such as "its Sentinel". Only a reboot restarts it. It is empty for the server.
	Companion string
	// Managed is true if a manager such as Patroni starts the process, and may first repair anything but its data. The manager has a List too.
	Managed  bool
	Wrappers []Wrapper
	// OtherJar is true if the server's own jar has been replaced. The new one may need other libraries.
	OtherJar bool

	// Files are the paths and patterns of the configuration files. The driver itself reports their errors.
	Files     []string
	Paths     []Path
	Keys      []KeyPair
	Addresses []Address
	Data      []Data
	Memory    Memory
	// OpenFiles is the lowest limit of open files with which the server starts, or 0.
	OpenFiles uint64
	// Scripts has the files whose commands the server runs at its start.
	Scripts []string
	// Background has no Setting if it is unknown whether the server goes to the background.
	Background Background
	// FullOpenFiles is the limit below which the server starts with less than it has now.
	FullOpenFiles Limit
	Kernel        []KernelSetting
	Faults        []Fault
}

// Background says whether the first process ends, and leaves the server running.
type Background struct {
	Place
	Is bool
}

// Limit is what a setting needs of a resource.
type Limit struct {
	Setting string
	Needs   uint64
}

// KernelSetting is a sysctl that a server checks at its start, and whose default is too low.
type KernelSetting struct {
	Name  string
	Least int64
}

// Place is a setting, and the line that sets it. File is empty for a default or an argument.
type Place struct {
	Setting string
	File    string
	Line    int
}

func (p Place) String() string {
	switch {
	case p.File == "":
		return p.Setting
	case p.Line == 0:
		return fmt.Sprintf("%s (in %s)", p.Setting, p.File)
	}
	return fmt.Sprintf("%s (line %d of %s)", p.Setting, p.Line, p.File)
}

// Wrapper is a vendor's command around the server, of which it is known what it repairs.
type Wrapper struct {
	Mark  string   // a part of its command line
	Makes []string // the directories that it makes if they are missing
	Paths []Path   // what the wrapper itself needs
	// SameProgram is true if it always starts the program at the same path.
	SameProgram bool
}

// Access is what a start does with a path.
type Access int

// The kinds of access.
const (
	Read          Access = iota // reads a file or a directory that exists
	Update                      // reads and writes a file that exists
	Write                       // writes a file, and makes it if it is missing
	Create                      // makes a new file, such as a socket
	Directory                   // works in a directory that exists
	MakeDirectory               // works in a directory, and makes it if it is missing
	Absent                      // must not find the path
	execute
)

// Path is a file or a directory that a start uses. An empty path is no need.
type Path struct {
	Place
	Path   string
	Access Access
	// Fatal is true if a test shows that the real server dies without it.
	Fatal bool
	// What replaces the words "the file in SETTING", for a path that the setting does not name itself.
	What string
	// Effect says what a failure does if the server survives it, such as "it would start as a standby".
	Effect string
	// Advice replaces the usual advice for a path that is missing.
	Advice string
	// OfData is true for a part of the data. See Fault.
	OfData bool
	Mode   Mode
}

// Mode is what a server demands of the owner and the permissions of a path.
type Mode struct {
	Forbidden fs.FileMode
	// Own is true if the path must belong to the server's user. If ForbiddenIfRoot is not 0, it may also belong to root.
	Own             bool
	ForbiddenIfRoot fs.FileMode
	// AnyOf has bits of which a library that the server loads must have one. The unit must also let the server run code from there.
	AnyOf fs.FileMode
}

// KeyPair is a key in PEM format that must belong to a certificate. Both can be in one file. List the files as paths too.
type KeyPair struct {
	Place
	Key, Certificate string
	Fatal            bool
	// Current is true if the server does not start with an expired certificate.
	Current bool
	// Plain is true if the server has no password for the key.
	Plain bool
}

// Address is where a server listens. Host is an IP address, a name, or "*".
type Address struct {
	Place
	Host string
	Port int
	// PortPlace sets the port, if that is another setting than Place.
	PortPlace Place
	Fatal     bool
	// Optional is true if the server starts although the machine lacks the address.
	Optional bool
	// OneOfAll is true if the server starts as long as it can listen on any of its addresses.
	OneOfAll bool
}

// Data is a directory in which the next start looks for the server's data. List it as a path too.
type Data struct {
	Place
	Dir string
	// Marker is a path in Dir that exists if Dir has the data. It is empty if the server writes all its data when it stops.
	Marker string
	// InUse is the directory that the server uses now, or "" if it is Dir.
	InUse string
	// CopiesBack is true if a server without its data copies that data from another member by itself.
	CopiesBack bool
	// Part is true if the server has other directories too, and may survive the loss of this one.
	Part bool
	// Prepare is set for a Part without whose Marker the server does not start. It is a clause that says how to make that.
	Prepare string
	// Linked is true for a directory inside another Data, which counts only if it is a symbolic link or a mount of its own.
	Linked bool
}

// Memory is what a server allocates at its start.
type Memory struct {
	Place
	Bytes int64
	Fatal bool // true if it takes all of that at once
	// HugePages is true if only huge pages will do.
	HugePages bool
}

// Fault is a problem that the driver has found by itself. Like a failed need, it counts only if its file has changed since the start.
type Fault struct {
	Place
	// Cause and Advice are clauses, which quote no file. Detail has whole sentences, and stays on the node.
	Cause, Advice, Detail string
	Fatal                 bool
	// Proven is true if the fault counts although no file has changed.
	Proven bool
	// OfData is true if a part of the data is gone, which no command of a restart is taken to bring back.
	OfData bool
	// AtBoot is true if only a reboot shows the fault.
	AtBoot bool
}

// UnknownOption returns the fault of a line whose option is not among the known ones. A driver's list may lack an option, so only a mistyped
// name is fatal.
func UnknownOption(at Place, name string, known []string, cause string) Fault {
	f := Fault{Place: at, Cause: cause, Advice: "correct or remove that line", Detail: fmt.Sprintf("The option is %.80q.", name)}
	if meant := spelling.Mistyped(name, known); meant != "" {
		f.Fatal, f.Advice = true, "write "+meant+" there, or remove that line"
	}
	return f
}

// Need adds a path without which the server dies.
func (l *List) Need(at Place, path string, access Access) {
	l.Paths = append(l.Paths, Path{Place: at, Path: path, Access: access, Fatal: true})
}

// NeedPEM adds a fault if a file that the server loads in PEM format has no such content. List the file as a path too.
func (l *List) NeedPEM(at Place, path string) {
	if text, _, err := l.View.ReadFile(path); err == nil && !strings.Contains(string(text), "-----BEGIN ") {
		l.Faults = append(l.Faults, Fault{Place: at, Fatal: true, Proven: l.Edited(path), Cause: "the file in " + at.String() + " is empty, or not in PEM format",
			Advice: "restore that file", Detail: "The file is " + path + "."})
	}
}

// Want adds a path without which the server may start, but not as it should.
func (l *List) Want(at Place, path string, access Access) {
	l.Paths = append(l.Paths, Path{Place: at, Path: path, Access: access})
}
