// Package flatyaml reads the YAML file of a server as settings with dotted names, such as net.port.
package flatyaml

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"gopkg.in/yaml.v3"
)

// Value is the value of a setting, with its place. The items of a list are joined by commas.
type Value struct {
	Text string
	File string
	Line int
	// Tag is the type that YAML gives the value, such as !!str, !!int or !!seq. It is empty for a value from elsewhere.
	Tag string
}

const maxNodes = 100_000 // aliases can make a small file huge

// ErrRepeated is wrapped by the error for a setting that appears twice. The settings are then returned too, each with its last value.
var ErrRepeated = errors.New("a key is repeated")

// Parse returns the settings in a file. A section may appear twice, but a setting may not. Its errors can quote the file.
func Parse(file string, text []byte) (map[string]Value, error) {
	values, _, err := ParseAll(file, text)
	return values, err
}

// ParseAll is like Parse, and also returns the keys that have no value.
func ParseAll(file string, text []byte) (values, empty map[string]Value, _ error) {
	var document yaml.Node
	if err := yaml.Unmarshal(text, &document); err != nil {
		return nil, nil, err
	}
	values, empty = map[string]Value{}, map[string]Value{}
	nodes := 0
	var repetition error
	var walk func(name string, key, n *yaml.Node) error
	walk = func(name string, key, n *yaml.Node) error {
		nodes++
		if nodes > maxNodes || len(name) > 1000 {
			return errors.New("the file is too large")
		}
		if n.Kind == yaml.AliasNode {
			n = n.Alias
		}
		if n.Kind == yaml.MappingNode {
			for i := 0; i+1 < len(n.Content); i += 2 {
				if err := walk(strings.TrimPrefix(name+"."+n.Content[i].Value, "."), n.Content[i], n.Content[i+1]); err != nil {
					return err
				}
			}
			return nil
		}
		items := []string{n.Value}
		if n.Kind == yaml.SequenceNode {
			items = nil
			for _, item := range n.Content {
				items = append(items, item.Value)
			}
		}
		switch _, repeated := values[name]; {
		case n.Tag == "!!null":
			empty[name] = Value{File: file, Line: key.Line}
		case name == "":
			return fmt.Errorf("line %d: a key is missing", key.Line)
		case repeated && repetition == nil:
			repetition = fmt.Errorf("line %d: %w", key.Line, ErrRepeated)
			fallthrough
		default:
			values[name] = Value{strings.Join(items, ","), file, key.Line, n.ShortTag()}
		}
		return nil
	}
	if len(document.Content) == 0 {
		return values, empty, nil
	}
	err := walk("", document.Content[0], document.Content[0])
	return values, empty, cmp.Or(err, repetition)
}

// Valid reports whether a text has the syntax of YAML.
func Valid(text []byte) bool { return yaml.Unmarshal(text, new(yaml.Node)) == nil }

var linePattern = regexp.MustCompile(`line (\d+):`)

// LineOf returns the line that an error of Parse names, or 0.
func LineOf(err error) (line int) {
	if found := linePattern.FindStringSubmatch(err.Error()); found != nil {
		line, _ = strconv.Atoi(found[1])
	}
	return line
}

// Where names a line of a file, or the whole file if line is 0.
func Where(file string, line int) string {
	if line == 0 {
		return file
	}
	return fmt.Sprintf("line %d of %s", line, file)
}

// Texts returns the items of a file that is a list, or else its only value. A file that is not valid counts as one text, because a server's
// parser may allow more, such as tabs.
func Texts(file []byte) (texts []string) {
	if yaml.Unmarshal(file, &texts) != nil {
		texts = []string{string(file)}
		_ = yaml.Unmarshal(file, &texts[0])
	}
	return texts
}
