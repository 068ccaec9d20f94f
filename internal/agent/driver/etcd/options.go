package etcd

import (
	_ "embed"
	"errors"
	"net/url"
	"slices"
	"strconv"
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

func isSwitch(flag string) bool {
	return defaults[flag] == "true" || defaults[flag] == "false" || flag == "pre-vote"
}

func isNumber(flag string) bool {
	return defaults[flag] != "" && strings.Trim(defaults[flag], "0123456789") == "" && flag != "auto-compaction-retention" || flag == "snapshot-count"
}

// options are the settings of one start, by the names of their flags.
type options struct {
	values map[string]option
	file   string // the argument of --config-file, beside which etcd ignores all other flags and variables
	// conflict is a variable whose setting has a flag too, which etcd rejects.
	conflict needs.Place
	stray    bool         // true if the command line has a word that is neither a flag nor a value, which etcd rejects
	fault    *needs.Fault // why the file cannot be used
}

type option struct {
	text   string
	at     needs.Place // its Setting is spelled as where it is set
	tag    string      // its type in the file; see flatyaml.Value
	isFlag bool
}

// readOptions reads the flags and variables of a start, and the file that they name as it is now.
func readOptions(p *needs.Process, l needs.Launch) *options {
	o := &options{values: map[string]option{}}
	for variable, text := range l.Env {
		if name, own := strings.CutPrefix(variable, "ETCD_"); own && text != "" && name != "UNSUPPORTED_ARCH" {
			o.values[strings.ReplaceAll(strings.ToLower(name), "_", "-")] = option{text: text, at: l.Origin(variable)}
		}
	}
	for i := 0; i < len(l.Args); i++ {
		flag, text, joined := strings.Cut(l.Args[i], "=")
		if !strings.HasPrefix(flag, "-") {
			o.stray = o.stray || flag != ""
			continue
		}
		name := strings.TrimLeft(flag, "-")
		if !joined && i+1 < len(l.Args) && !isSwitch(name) && (!strings.HasPrefix(l.Args[i+1], "-") || isNumber(name)) {
			i++
			text = l.Args[i]
		} else if !joined {
			text = "true"
		}
		if strings.HasPrefix(o.values[name].at.Setting, "ETCD_") {
			o.conflict = o.values[name].at
		}
		o.values[name] = option{text: text, at: needs.Place{Setting: "--" + name}, isFlag: true}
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
	if err != nil && !errors.Is(err, flatyaml.ErrRepeated) { // etcd takes the last value
		at := needs.Place{File: o.file, Line: flatyaml.LineOf(err)}
		o.fault = &needs.Fault{Place: at, Cause: flatyaml.Where(at.File, at.Line) + " is not valid YAML", Advice: "correct that file", Fatal: !flatyaml.Valid(text)}
		return
	}
	for name, value := range values {
		o.values[sections.Replace(name)] = option{text: value.Text, at: needs.Place{Setting: name, File: o.file, Line: value.Line}, tag: value.Tag}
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

// number returns the value of a setting, or its default. A file may have a number such as 8e9.
func (o *options) number(name string) (_ int64, valid bool) {
	if whole, err := strconv.ParseInt(o.text(name), 0, 64); err == nil {
		return whole, true
	}
	number, err := strconv.ParseFloat(o.text(name), 64)
	return int64(number), err == nil
}

// urls returns those URLs of a setting that have the scheme http or https.
func (o *options) urls(name string) (urls []*url.URL) {
	for address := range strings.SplitSeq(o.text(name), ",") {
		if parsed, err := url.Parse(strings.TrimSpace(address)); err == nil && strings.HasPrefix(parsed.Scheme, "http") {
			urls = append(urls, parsed)
		}
	}
	return urls
}

func (o *options) has(name string) bool { return o.values[name].text != "" }

func (o *options) hasTLS(urls string) bool {
	return slices.ContainsFunc(o.urls(urls), func(u *url.URL) bool { return u.Scheme == "https" })
}

// dataDir returns the data directory, which may be relative.
func (o *options) dataDir() string {
	if dir := o.values["data-dir"].text; dir != "" {
		return dir
	}
	return o.text("name") + ".etcd"
}
