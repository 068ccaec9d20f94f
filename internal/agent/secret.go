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
	"github.com/replicante-io/playbooks/internal/agent/mask"
	"github.com/replicante-io/playbooks/internal/agent/reason"
)

const (
	// MaxSecret is the maximum size of a secret, in bytes. A value of this size still fits in an environment variable.
	MaxSecret = min(maxArgVariable, mask.MaxSecret)
	// maxSecretRefs limits the number of secret references in an action's args. Playbooks have the same limit.
	maxSecretRefs = 100
)

// secrets is a snapshot of the agent's secrets: for each name, the value or the read error. All secrets are masked in the output of
// every action, because one command may write a password to a file that a later command prints.
type secrets map[string]secret

type secret struct {
	value string
	err   error
}

// secretsToHide returns the secrets to mask in an action's output, including secrets that a reload has added or moved since the
// action was accepted. Only the values matter, not the map's keys.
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

// newMask returns the mask for all secrets that could be read.
func newMask(readings ...secrets) mask.Mask {
	var values []string
	for _, all := range readings {
		for _, s := range all {
			if s.err == nil {
				values = append(values, s.value)
			}
		}
	}
	return mask.New(values...)
}

// Secrets is a snapshot of secret values, for probes outside this package.
type Secrets struct {
	values secrets
	mask   mask.Mask
}

// ReadSecrets calls each reader once.
func ReadSecrets(readers map[string]func() (string, error)) Secrets {
	values := readSecrets(readers)
	return Secrets{values, newMask(values)}
}

// Value returns the named secret, or the reason why it cannot be used.
func (s Secrets) Value(name string) (string, error) { return s.values[name].value, s.values[name].err }

// Hide returns the text with secrets masked.
func (s Secrets) Hide(text string) string { return s.mask.Text(text) }

// Line returns the first line of text with secrets masked, truncated to fit in a status reason.
func (s Secrets) Line(text string) string { return firstLine(s.Hide(text)) }

func checkSecret(value string) error {
	switch {
	case value == "":
		return errors.New("it is empty")
	case len(value) < mask.MinSecret:
		return fmt.Errorf("it is shorter than %d bytes, which is too short to redact from command output", mask.MinSecret)
	case len(value) > MaxSecret:
		return fmt.Errorf("it is larger than %d bytes", MaxSecret)
	case !utf8.ValidString(value) || strings.IndexByte(value, 0) >= 0:
		return errors.New("it is not valid UTF-8")
	}
	return nil
}

// warnOfSecrets logs the secrets that cannot be read. This is not an error, because they may become readable later.
func (a *Agent) warnOfSecrets() {
	all := readSecrets(a.Setup().Secrets)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if err := all[name].err; err != nil {
			a.log.Warn("a secret cannot be used now; actions that need the secret will fail until it is fixed", "name", name, "error", err)
		}
	}
}

// readSecretRefs parses and validates the positions of the secret references in a request's args.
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

// givenSecrets returns the names of the secrets that each command may get, by kind.
func (a *Agent) givenSecrets() map[string][]string {
	all := map[string][]string{}
	for name, command := range a.Setup().Actions {
		all[wire.KindExternalPrefix+name] = append([]string{}, command.Secrets...) // never null
	}
	return all
}

// checkGiven refuses references to secrets that the agent's config file does not give to the command.
func (c Command) checkGiven(kind string, refs []wire.SecretRef) error {
	var needed []string
	for _, ref := range refs {
		if !slices.Contains(c.Secrets, ref.Name) {
			needed = append(needed, ref.Name)
		}
	}
	if needed == nil {
		return nil
	}
	return reason.Errorf("the agent does not give the secret %q to the action %s", needed[0], strings.TrimPrefix(kind, wire.KindExternalPrefix)).
		Advise("if the action may have it, write this line into the action in the agent's configuration, reload the agent, and retry: %s", wire.SecretsLine(c.Secrets, needed))
}

// value returns the secret that an action refers to.
func (s secrets) value(name string) (string, error) {
	found, known := s[name]
	if !known {
		return "", fmt.Errorf("this agent has no secret %q", name)
	}
	if found.err != nil {
		return "", fmt.Errorf("the agent's secret %q cannot be used: %w", name, found.err)
	}
	return found.value, nil
}

// fill inserts secret values into args at the positions listed in refs.
//
// fill never searches args for references. If it did, a user who starts a run could set a param to ${secret('admin')}, and read the
// secret wherever the command writes that param. The action's list of secrets does not prevent that, because a secret could still move to
// another argument, and escaping would be visible to third-party agents.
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
	last := slices.Clone(refs) // replace from back to front, so that the remaining offsets stay valid
	slices.SortStableFunc(last, func(a, b wire.SecretRef) int { return cmp.Compare(b.At, a.At) })
	for _, ref := range last {
		inserted, err := value(ref.Name)
		if err != nil {
			return nil, err
		}
		keys := strings.Split(ref.Path, "/")[1:]
		root, err = replaceText(root, keys, func(text string) (string, bool) { return insert(text, ref, inserted) })
		// Reject a path without a leading "/". The check that keeps secrets out of command lines compares paths as strings,
		// so another spelling of the same path would bypass it.
		if err != nil || !strings.HasPrefix(ref.Path, "/") {
			return nil, fmt.Errorf("args have no secret %q at %d of %q", ref.Name, ref.At, ref.Path)
		}
	}
	return json.Marshal(root)
}

var errNoText = errors.New("no such text")

// replaceText replaces the string at a JSON Pointer, which is given as a list of keys.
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

// insert replaces the ${secret('name')} at ref.At with value.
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
