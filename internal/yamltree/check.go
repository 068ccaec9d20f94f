package yamltree

import (
	"math"
	"regexp"
	"strconv"
	"strings"
	"unicode"

	"gopkg.in/yaml.v3"

	"github.com/replicante-io/playbooks/record"
)

const (
	maxNodes    = 100_000 // maximum number of values in a document, after expanding aliases
	maxExpanded = 4 << 20 // maximum total size of the values in bytes, after expanding aliases

	// MaxDepth is how deep lists and mappings may be nested.
	MaxDepth = 64
)

// check runs the checks that apply to all documents, and reports whether the document is safe to walk. A document is unsafe if its
// aliases form a cycle or expand to too much data.
func (r *Reader) check(root *yaml.Node) bool {
	c := &treeCheck{Reader: r, sizes: map[*yaml.Node]treeSize{}}
	size := c.visit(root, 0)
	switch {
	case c.failed:
		return false
	case size.nodes > maxNodes || size.bytes > maxExpanded:
		r.Add(Value{node: root}, CodeTooLarge, "the document is too large with its aliases expanded; at most %d values and %d bytes are allowed",
			maxNodes, maxExpanded)
		return false
	}
	return true
}

// treeSize is the size of a node with its aliases expanded.
type treeSize struct{ nodes, bytes, height int }

type treeCheck struct {
	*Reader
	sizes  map[*yaml.Node]treeSize // sizes of the visited nodes; zero while a visit is in progress
	failed bool
}

func (c *treeCheck) fail(n *yaml.Node, code, format string, args ...any) {
	c.failed = true
	c.Add(Value{node: n}, code, format, args...)
}

// visit checks n and its descendants. depth is the nesting level of n.
func (c *treeCheck) visit(n *yaml.Node, depth int) treeSize {
	size := treeSize{nodes: 1, bytes: len(n.Value)}
	if c.failed {
		return size
	}
	if depth > MaxDepth {
		c.tooDeep(n)
		return size
	}
	if n.Style&yaml.TaggedStyle != 0 {
		hint := "remove it, and quote the value if it is a string"
		if !strings.HasPrefix(n.Tag, "!!") {
			hint = negationHint
		}
		c.addOnce(Value{node: n}, CodeYAML, "the tag %s is not supported; %s", Quote(n.Tag), hint)
	}
	switch n.Kind {
	case yaml.AliasNode:
		return c.alias(n, depth)
	case yaml.ScalarNode:
		if n.Style&yaml.TaggedStyle == 0 {
			c.number(n)
		}
		if err := record.CheckText(n.Value); err != nil && !c.reported[n] {
			c.addOnce(Value{node: n}, CodeEncoding, "the text %s, which cannot be stored", err)
		}
		c.checkVisible(n, false)
	case yaml.MappingNode:
		c.sizes[n] = treeSize{}
		c.keys(n)
	case yaml.SequenceNode:
		c.sizes[n] = treeSize{}
	}
	for _, child := range n.Content {
		inner := c.visit(child, depth+1)
		size.nodes = min(size.nodes+inner.nodes, maxNodes+1)
		size.bytes = min(size.bytes+inner.bytes, maxExpanded+1)
		size.height = max(size.height, inner.height+1)
	}
	c.sizes[n] = size
	return size
}

func (c *treeCheck) tooDeep(n *yaml.Node) {
	c.fail(n, CodeTooLarge, "lists and mappings are nested more than %d levels deep here", MaxDepth)
}

// alias checks an alias, using the cached size of its target.
func (c *treeCheck) alias(n *yaml.Node, depth int) treeSize {
	known, visited := c.sizes[n.Alias]
	switch {
	case !visited:
		c.fail(n, CodeYAML, "*%s refers to an anchor of another document; define &%s in this one", n.Value, n.Value)
	case known.nodes == 0:
		c.fail(n, CodeYAML, "*%s is a circular reference", n.Value)
	case depth+known.height > MaxDepth:
		c.tooDeep(n)
	}
	return known
}

// keys checks that the keys of a mapping are unique strings.
func (c *treeCheck) keys(n *yaml.Node) {
	seen := map[string]*yaml.Node{}
	for i := 0; i+1 < len(n.Content); i += 2 {
		key := n.Content[i]
		if key.Kind == yaml.AliasNode {
			c.addOnce(Value{node: key}, CodeYAML, "a key cannot be an alias; write it out")
			continue
		}
		switch {
		case key.Tag == tagMerge:
			c.addOnce(Value{node: key}, CodeYAML, "merge keys (<<) are not supported; write the keys out")
		case key.Kind != yaml.ScalarNode:
			c.addOnce(Value{node: key}, CodeWrongType, "a key must be a string, not %s%s", describe(key), c.templateHint(key))
		case !isString(key):
			c.addOnce(Value{node: key}, CodeWrongType, "a key must be a string, not %s; quote it: %s", describe(key), Quote(key.Value))
		case strings.ContainsFunc(key.Value, unicode.IsControl):
			c.addOnce(Value{node: key}, CodeBadName, "the key %s contains control characters", Quote(key.Value))
		case seen[key.Value] != nil:
			c.addOnce(Value{node: key}, CodeDuplicate, "the key %s is already given at line %d", Quote(key.Value), seen[key.Value].Line)
		default:
			seen[key.Value] = key
			c.checkVisible(key, true)
			c.checkSpaceAfterColon(key, n.Content[i+1])
		}
	}
}

var (
	plainInt   = regexp.MustCompile(`^[-+]?(0|[1-9][0-9]*)$`)
	digitsOnly = regexp.MustCompile(`^[-+]?[0-9]+$`)
)

const (
	ambiguousNumber = "YAML parsers do not agree which number %s is; write it in plain decimal digits, or quote it if it is a string"
	largeInteger    = "%s is too large for an integer (64 bits); quote it if it is a string"
)

// number reports numbers that YAML parsers interpret differently, and numbers that JSON cannot represent.
func (c *treeCheck) number(n *yaml.Node) {
	switch n.Tag {
	case tagInt:
		if !plainInt.MatchString(n.Value) {
			c.addOnce(Value{node: n}, CodeBadValue, ambiguousNumber, Quote(n.Value))
		} else if _, err := strconv.ParseInt(n.Value, 10, 64); err != nil {
			c.addOnce(Value{node: n}, CodeBadValue, largeInteger, Quote(n.Value))
		}
	case tagFloat:
		number, err := strconv.ParseFloat(n.Value, 64)
		switch {
		case plainInt.MatchString(n.Value):
			c.addOnce(Value{node: n}, CodeBadValue, largeInteger, Quote(n.Value))
		case digitsOnly.MatchString(n.Value), strings.Contains(n.Value, "_"):
			c.addOnce(Value{node: n}, CodeBadValue, ambiguousNumber, Quote(n.Value))
		case err != nil, math.IsInf(number, 0), math.IsNaN(number):
			c.addOnce(Value{node: n}, CodeBadValue, "%s is not a finite number; quote it if it is a string", Quote(n.Value))
		}
	}
}

var (
	oldBool        = regexp.MustCompile(`(?i)^(y|n|yes|no|on|off)$`)    // booleans in YAML 1.1
	oldSexagesimal = regexp.MustCompile(`^[-+]?[0-9]+(:[0-5]?[0-9])+$`) // numbers in YAML 1.1
	trailingZero   = regexp.MustCompile(`^[-+]?[0-9]*\.[0-9]+0$`)       // 7.10 is more likely a version than the number 7.1
)

// CheckUntyped validates a value that has no declared type. It reports scalars that YAML parsers interpret differently, numbers
// that would lose digits, and keys or items without a value. It also runs CheckText on every string.
func (r *Reader) CheckUntyped(v Value) {
	r.CheckText(v)
	switch {
	case v.IsMapping():
		object, _ := r.Object(v)
		for _, key := range object.Keys() {
			value := object.Untyped(key)
			r.checkWritten(object.Key(key), value)
			r.CheckUntyped(value)
		}
	case v.IsList():
		for _, item := range v.Items() {
			r.checkWritten(item, item)
			r.CheckUntyped(item)
		}
	case r.checkAmbiguous(v, ", or write true or false") && r.plain(v):
		r.checkUntypedNumber(v)
	}
}

// checkWritten reports a value that was left blank, as opposed to an explicit null.
func (r *Reader) checkWritten(place, v Value) {
	if r.text != nil && v.isNull() && v.Text() == "" && !r.Reported(v) && !r.Reported(place) {
		r.newer().Add(place, CodeMissing, `has no value; give one ("" is an empty text, null is none), or remove it`)
	}
}

// plain reports whether v is unquoted and has no reported problem yet.
func (r *Reader) plain(v Value) bool { return v.node.Style == 0 && r.text != nil && !r.Reported(v) }

// checkAmbiguous reports an unquoted string that some YAML parsers read as another type. It returns true if v has no problem.
//
// The hint suggests an alternative to quoting. An empty hint means that a string is expected. In that case "y" and "n" are
// accepted, because they are booleans only in the YAML 1.1 specification, not in practice.
func (r *Reader) checkAmbiguous(v Value, hint string) bool {
	if !r.plain(v) {
		return !r.Reported(v)
	}
	switch text, tag := v.node.Value, v.node.Tag; {
	case tag == tagTime:
		r.addOnce(v, CodeBadValue, "some YAML parsers read %s as a date; quote it", text)
	case tag == tagString && oldBool.MatchString(text) && (hint != "" || len(text) > 1):
		r.addOnce(v, CodeBadValue, "some YAML parsers read %s as a boolean; quote it%s", text, hint)
	case tag == tagString && oldSexagesimal.MatchString(text):
		r.addOnce(v, CodeBadValue, "some YAML parsers read %s as a number; quote it", text)
	}
	return !r.Reported(v)
}

func (r *Reader) checkUntypedNumber(v Value) {
	switch text, tag := v.node.Value, v.node.Tag; {
	case tag == tagFloat && strings.ContainsAny(text, "eE"):
		r.addOnce(v, CodeBadValue, "some YAML parsers read %s as a string; write the number without an exponent, or quote it", text)
	case tag == tagFloat && trailingZero.MatchString(text):
		r.addOnce(v, CodeBadValue, "%s is read as the number %s; quote it if it is a string", text, strings.TrimRight(text, "0"))
	}
}

// numberLike matches what some YAML parser could read as a number, a date or a time.
var numberLike = regexp.MustCompile(`^[-+.]*[0-9][0-9a-fA-FxXoObTZ_.:+-]*$`)

// NeedsQuotes reports whether some YAML parser would read the unquoted text as a type other than string. It ignores other reasons
// for quoting, such as special characters.
func NeedsQuotes(text string) bool {
	switch strings.ToLower(text) {
	case "", "~", "null", "true", "false", "=", "<<", ".inf", "-.inf", "+.inf", ".nan":
		return true
	}
	return oldBool.MatchString(text) || numberLike.MatchString(text)
}
