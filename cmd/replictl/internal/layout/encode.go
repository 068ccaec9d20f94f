package layout

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/replicante-io/playbooks/internal/escape"
	"github.com/replicante-io/playbooks/internal/yamltree"
)

// JSON returns a value as JSON on one line.
func JSON(value any) string {
	text, _ := json.Marshal(value) // cannot fail: the value was decoded from a JSON response
	return string(text)
}

// WriteJSON writes value as indented JSON.
func WriteJSON(w io.Writer, value any) error {
	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", "  ")
	if err := encoder.Encode(value); err != nil {
		return err
	}
	_, err := io.WriteString(w, EscapedJSON(text.String()))
	return err
}

// EscapedJSON escapes the unprintable characters in JSON text. It keeps line breaks, which are part of the JSON's formatting.
func EscapedJSON(text string) string {
	if !strings.ContainsFunc(text, func(r rune) bool { return r != '\n' && escape.Needed(r) }) {
		return text
	}
	var out strings.Builder
	for _, r := range text {
		switch {
		case r == '\n' || !escape.Needed(r):
			out.WriteRune(r)
		case r < 0x10000:
			fmt.Fprintf(&out, `\u%04x`, r)
		default:
			r -= 0x10000
			fmt.Fprintf(&out, `\u%04x\u%04x`, 0xd800+r>>10, 0xdc00+r&0x3ff)
		}
	}
	return out.String()
}

// WriteYAML writes value as YAML, with the same field names and order as in JSON. It quotes values that YAML parsers disagree about.
func WriteYAML(w io.Writer, value any) error {
	text, err := json.Marshal(value)
	if err != nil {
		return err
	}
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	node, err := yamlNode(decoder)
	if err != nil {
		return err
	}
	var out bytes.Buffer
	encoder := yaml.NewEncoder(&out)
	encoder.SetIndent(2)
	if err := encoder.Encode(node); err != nil {
		return err
	}
	if err := encoder.Close(); err != nil {
		return err
	}
	_, err = io.WriteString(w, escapedYAML(out.String()))
	return err
}

// yamlNode reads the next value from decoder.
func yamlNode(decoder *json.Decoder) (*yaml.Node, error) {
	token, err := decoder.Token()
	if err != nil {
		return nil, err
	}
	switch value := token.(type) {
	case json.Delim:
		node := &yaml.Node{Kind: yaml.SequenceNode, Tag: "!!seq"}
		if value == '{' {
			node = &yaml.Node{Kind: yaml.MappingNode, Tag: "!!map"}
		}
		for decoder.More() { // the keys of an object are tokens too
			child, err := yamlNode(decoder)
			if err != nil {
				return nil, err
			}
			node.Content = append(node.Content, child)
		}
		_, err := decoder.Token()
		return node, err
	case string:
		return yamlString(value), nil
	case json.Number:
		if strings.ContainsAny(value.String(), ".eE") {
			return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!float", Value: value.String()}, nil
		}
		return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!int", Value: value.String()}, nil
	case bool:
		return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!bool", Value: fmt.Sprint(value)}, nil
	}
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!null", Value: "null"}, nil
}

func yamlString(text string) *yaml.Node {
	node := &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: text}
	switch {
	case strings.ContainsFunc(text, NotPrintedInYAML), yamltree.NeedsQuotes(text):
		node.Style = yaml.DoubleQuotedStyle
	case strings.Contains(text, "\n"):
		node.Style = yaml.LiteralStyle
	}
	return node
}

// NotPrintedInYAML reports whether r is unprintable. Line breaks and tabs count as printable.
func NotPrintedInYAML(r rune) bool { return r != '\n' && r != '\t' && escape.Needed(r) }

// escapedYAML escapes the unprintable characters in the output of WriteYAML. They occur only in double-quoted strings.
func escapedYAML(text string) string {
	if !strings.ContainsFunc(text, NotPrintedInYAML) {
		return text
	}
	var out strings.Builder
	for _, r := range text {
		switch {
		case !NotPrintedInYAML(r):
			out.WriteRune(r)
		case r < 0x10000:
			fmt.Fprintf(&out, `\u%04X`, r)
		default:
			fmt.Fprintf(&out, `\U%08X`, r)
		}
	}
	return out.String()
}
