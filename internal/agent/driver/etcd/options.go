package etcd

import (
	_ "embed"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/driver/flatyaml"
	"github.com/replicante-io/playbooks/internal/agent/needs"
)

// A member does not report its settings.
//
//go:embed flags.txt
var flagsText string

// defaults has the default of each flag, or "?".
var defaults = func() map[string]string {
	defaults := map[string]string{}
	_, flags, _ := strings.Cut(flagsText, "\n")
	for flag := range strings.FieldsSeq(flags) {
		name, value, _ := strings.Cut(flag, "=")
		defaults[name] = value
	}
	return defaults
}()

func isKnown(flag string) bool {
	_, known := defaults[flag]
	return known || strings.HasPrefix(flag, "experimental-")
}

// options are the settings of one start, by the names of their flags.
type options struct {
	values map[string]option
	file   string // the argument of --config-file, beside which etcd ignores all other flags and variables
	// conflict is a variable whose setting has a flag too, which etcd rejects.
	conflict needs.Place
	fault    *needs.Fault // why the file cannot be used
}

type option struct {
	text string
	at   needs.Place // its Setting is spelled as where it is set
}

// readOptions reads the flags and variables of a start, and the file that they name as it is now.
func readOptions(p *needs.Process, l needs.Launch) *options {
	o := &options{values: map[string]option{}}
	for variable, text := range l.Env {
		if name, own := strings.CutPrefix(variable, "ETCD_"); own && text != "" && name != "UNSUPPORTED_ARCH" {
			o.values[strings.ReplaceAll(strings.ToLower(name), "_", "-")] = option{text, l.Origin(variable)}
		}
	}
	for i, arg := range l.Args {
		flag, text, joined := strings.Cut(arg, "=")
		if !strings.HasPrefix(flag, "-") {
			continue
		}
		name := strings.TrimLeft(flag, "-")
		if !joined && i+1 < len(l.Args) && !strings.HasPrefix(l.Args[i+1], "-") {
			text = l.Args[i+1]
		} else if !joined {
			text = "true"
		}
		if strings.HasPrefix(o.values[name].at.Setting, "ETCD_") {
			o.conflict = o.values[name].at
		}
		o.values[name] = option{text, needs.Place{Setting: "--" + name}}
	}
	o.file = l.Path(o.values["config-file"].text)
	if o.file != "" {
		o.readFile(p)
	}
	return o
}

// sections maps the beginnings of names in the file to those of the flags.
var sections = strings.NewReplacer("client-transport-security.", "", "peer-transport-security.allowed-", "peer-cert-allowed-", "peer-transport-security.", "peer-")

func (o *options) readFile(p *needs.Process) {
	o.values, o.conflict = map[string]option{}, needs.Place{}
	text, _, err := p.View.ReadFile(o.file)
	if err != nil {
		o.fault = &needs.Fault{} // the need for the file reports that
		return
	}
	values, err := flatyaml.Parse(o.file, text)
	if err != nil {
		at := needs.Place{File: o.file, Line: flatyaml.LineOf(err)}
		o.fault = &needs.Fault{Place: at, Cause: flatyaml.Where(at.File, at.Line) + " is not valid YAML, or repeats a key", Advice: "correct that file"}
		return
	}
	for name, value := range values {
		o.values[sections.Replace(name)] = option{value.Text, needs.Place{Setting: name, File: o.file, Line: value.Line}}
	}
}

// text returns the value of a setting, or its default.
func (o *options) text(name string) string {
	if set, isSet := o.values[name]; isSet {
		return set.text
	}
	return defaults[name]
}

func (o *options) at(name string) needs.Place {
	if set, isSet := o.values[name]; isSet {
		return set.at
	}
	return needs.Place{Setting: name}
}

// dataDir returns the data directory, which may be relative.
func (o *options) dataDir() string {
	if dir := o.values["data-dir"].text; dir != "" {
		return dir
	}
	return o.text("name") + ".etcd"
}
