package agent

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/replicante-io/playbooks/agent/wire"
)

const (
	// MaxSecret bounds the value of a secret, in bytes. So long a value still fits into a command's variable.
	MaxSecret = maxArgVariable
	// minSecret is the least: what is shorter stands in the output of commands by chance, and cannot be hidden there.
	minSecret = 4
	// maxSecretRefs bounds how often args name secrets, as those of a playbook are bounded.
	maxSecretRefs = 100
)

// secrets are the values of the agent's secrets at one time, or why there is none, by name. All of them are hidden in the output of
// every action: one command may write a password into a file that a later one prints.
type secrets map[string]secret

type secret struct {
	value string
	err   error
}

// secretsToHide returns the secrets of an action, and those that a reload has added or moved since. Their names mean nothing.
func (a *Agent) secretsToHide(t *task) secrets {
	all := readSecrets(t.setup.Secrets)
	if now := a.Setup(); now != t.setup {
		for name, secret := range readSecrets(now.Secrets) {
			all["reloaded/"+name] = secret
		}
	}
	return all
}

func readSecrets(readers map[string]func() (string, error)) secrets {
	all := secrets{}
	for name, read := range readers {
		value, err := read()
		if err == nil {
			err = checkSecret(value)
		}
		if err != nil {
			value = ""
		}
		all[name] = secret{value, err}
	}
	return all
}

// Secrets are the values of secrets at one time, for a probe outside this package.
type Secrets struct {
	values secrets
	mask   mask
}

// ReadSecrets calls each reader once.
func ReadSecrets(readers map[string]func() (string, error)) Secrets {
	values := readSecrets(readers)
	return Secrets{values, newMask(values)}
}

// Value returns the value of one of the readers, or why it cannot be used.
func (s Secrets) Value(name string) (string, error) { return s.values[name].value, s.values[name].err }

// Hide returns a text without the values.
func (s Secrets) Hide(text string) string { return s.mask.text(text) }

// Line returns the first line of a text without the values, cut to the length of a reason.
func (s Secrets) Line(text string) string { return firstLine(s.Hide(text)) }

func checkSecret(value string) error {
	switch {
	case value == "":
		return errors.New("it is empty")
	case len(value) < minSecret:
		return fmt.Errorf("it is shorter than %d bytes, and could not be hidden in the output of commands", minSecret)
	case len(value) > MaxSecret:
		return fmt.Errorf("it is larger than %d bytes", MaxSecret)
	case !utf8.ValidString(value) || strings.IndexByte(value, 0) >= 0:
		return errors.New("it is not a text in UTF-8")
	}
	return nil
}

// warnOfSecrets logs which secrets have no value now. They may get one later.
func (a *Agent) warnOfSecrets() {
	all := readSecrets(a.Setup().Secrets)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if err := all[name].err; err != nil {
			a.log.Warn("a secret cannot be used now; actions that need it fail until it can", "name", name, "error", err)
		}
	}
}

// readSecretRefs reads where the args of a request name secrets.
func readSecretRefs(request wire.ActionRequest) ([]wire.SecretRef, error) {
	given := request.Metadata[wire.MetaSecrets]
	if given == "" {
		return nil, nil
	}
	var refs []wire.SecretRef
	if err := json.Unmarshal([]byte(given), &refs); err != nil {
		return nil, invalid("metadata %s: %s", wire.MetaSecrets, err)
	}
	if len(refs) > maxSecretRefs {
		return nil, invalid("args cannot name more than %d secrets", maxSecretRefs)
	}
	if _, err := fill(request.Args, refs, func(string) (string, error) { return "", nil }); err != nil {
		return nil, invalid("metadata %s: %s", wire.MetaSecrets, err)
	}
	return refs, nil
}

// value is the value of a secret that an action names.
func (s secrets) value(name string) (string, error) {
	found, known := s[name]
	if !known {
		return "", fmt.Errorf("this agent has no secret %q; add it to secrets in the agent's configuration, and reload the agent", name)
	}
	if found.err != nil {
		return "", fmt.Errorf("the agent's secret %q cannot be used: %w", name, found.err)
	}
	return found.value, nil
}

// fill puts values into args where refs name them.
//
// It never searches the text: whoever starts a run could set a param to ${secret('admin')}, and read the value wherever the command writes that
// param. A list of allowed names would still let a secret move to another argument, and third-party agents would see escapes.
func fill(args json.RawMessage, refs []wire.SecretRef, value func(name string) (string, error)) (json.RawMessage, error) {
	if len(refs) == 0 {
		return args, nil
	}
	decoder := json.NewDecoder(bytes.NewReader(args))
	decoder.UseNumber()
	var root any
	if err := decoder.Decode(&root); err != nil {
		return nil, err
	}
	last := slices.Clone(refs) // the last of a text first, so that the places of the others remain right
	slices.SortStableFunc(last, func(a, b wire.SecretRef) int { return cmp.Compare(b.At, a.At) })
	for _, ref := range last {
		inserted, err := value(ref.Name)
		if err != nil {
			return nil, err
		}
		keys := strings.Split(ref.Path, "/")[1:]
		root, err = replaceText(root, keys, func(text string) (string, bool) { return insert(text, ref, inserted) })
		if err != nil || !strings.HasPrefix(ref.Path, "/") { // a place has one spelling, by which it is kept out of command lines
			return nil, fmt.Errorf("args have no secret %q at %d of %q", ref.Name, ref.At, ref.Path)
		}
	}
	return json.Marshal(root)
}

var errNoText = errors.New("no such text")

// replaceText replaces the text to which the keys of a JSON Pointer lead.
func replaceText(value any, keys []string, replace func(string) (string, bool)) (any, error) {
	if len(keys) == 0 {
		if text, ok := value.(string); ok {
			if replaced, ok := replace(text); ok {
				return replaced, nil
			}
		}
		return nil, errNoText
	}
	var err error
	switch v := value.(type) {
	case map[string]any:
		key := strings.NewReplacer("~1", "/", "~0", "~").Replace(keys[0])
		v[key], err = replaceText(v[key], keys[1:], replace)
	case []any:
		i, bad := strconv.Atoi(keys[0])
		if bad != nil || i < 0 || i >= len(v) {
			return nil, errNoText
		}
		v[i], err = replaceText(v[i], keys[1:], replace)
	default:
		return nil, errNoText
	}
	return value, err
}

// insert puts a value in the place of the ${secret('name')} that ref is about.
func insert(text string, ref wire.SecretRef, value string) (string, bool) {
	if ref.At < 0 || ref.At > len(text) {
		return "", false
	}
	call, rest, closed := strings.Cut(text[ref.At:], "}")
	if !closed || !strings.HasPrefix(call, "${") || !strings.Contains(call, ref.Name) {
		return "", false
	}
	return text[:ref.At] + value + rest, true
}
