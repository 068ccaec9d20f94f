package agent

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"unicode"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/jsonkeys"
)

// parseInfo parses the JSON object that a probe printed. Other lines, such as a database client's warning, may surround the object.
// Ignored text is reported in Info.Warnings.
func parseInfo(output []byte) (Info, error) {
	before, raw, after, err := splitOutput(output)
	if err != nil {
		return Info{}, err
	}
	if err := wire.CheckJSON(raw); err != nil {
		return Info{}, fmt.Errorf("the probe printed JSON that cannot be stored: %w", err)
	}
	if err := jsonkeys.Check(raw); err != nil {
		return Info{}, fmt.Errorf("the probe printed JSON that is not valid: %w", err)
	}
	var p infoParser
	for _, text := range []string{before, after} {
		if text != "" {
			p.warn("text beside the JSON object is ignored: %s", text)
		}
	}
	info := p.info(raw)
	info.Warnings = p.warnings
	if p.err != nil {
		if line := lineOf(output, raw, p.wrong); line > 0 {
			return Info{}, fmt.Errorf("the probe printed JSON that is not valid: line %d: %w", line, p.err)
		}
		return Info{}, fmt.Errorf("the probe printed JSON that is not valid: %w", p.err)
	}
	return info, nil
}

// InfoOf converts facts to an Info and masks the secrets in them. The argument has the same keys and values as a probe's JSON
// output.
func InfoOf(facts map[string]any, secrets Secrets) (Info, error) {
	raw, err := json.Marshal(facts)
	if err == nil {
		err = wire.CheckJSON(raw)
	}
	if err != nil {
		return Info{}, err
	}
	// Mask only the values. Masking the top-level keys would corrupt the output if a password equals a key such as "role".
	keys := map[string]json.RawMessage{}
	_ = json.Unmarshal(raw, &keys)
	for key, value := range keys {
		keys[key] = secrets.mask.Payload(value)
	}
	raw, _ = json.Marshal(keys)
	var p infoParser
	info := p.info(raw)
	info.Warnings = p.warnings
	return info, p.err
}

// splitOutput extracts the JSON object from a probe's output. It also returns the first line of the text before the object, and the
// first line of the text after it.
func splitOutput(output []byte) (before string, object json.RawMessage, after string, err error) {
	const blank = " \t\r\n\ufeff" // a script may print a line, and then a file with its byte-order mark
	rest := bytes.TrimSpace(bytes.TrimLeft(output, blank))
	for start := rest; len(start) > 0 && start[0] != '{'; {
		_, start, _ = bytes.Cut(start, []byte("\n"))
		start = bytes.TrimLeft(start, blank)
		if len(start) > 0 && start[0] == '{' {
			before, rest = firstLine(string(rest)), start
		}
	}
	if len(rest) == 0 || rest[0] != '{' {
		if line := firstLine(string(rest)); line != "" {
			return "", nil, "", fmt.Errorf("the probe's output is not a JSON object: %s", line)
		}
		return "", nil, "", errors.New("the probe printed nothing")
	}
	decoder := json.NewDecoder(bytes.NewReader(rest))
	if err := decoder.Decode(&object); err != nil {
		return "", nil, "", syntaxError(output, bytes.LastIndex(output, rest), err)
	}
	trailing := bytes.TrimSpace(rest[decoder.InputOffset():])
	if len(trailing) > 0 && trailing[0] == '{' {
		return "", nil, "", errors.New("the probe printed more than one JSON object")
	}
	return before, object, firstLine(string(trailing)), nil
}

// infoParser reads the values of an Info. It keeps the first error.
type infoParser struct {
	warnings []string
	err      error
	wrong    string // the path of the value that caused err
}

func (p *infoParser) warn(format string, args ...any) {
	p.warnings = append(p.warnings, fmt.Sprintf(format, args...))
}

func (p *infoParser) fail(path, want string, raw json.RawMessage) {
	if p.err == nil {
		p.err, p.wrong = fmt.Errorf("%s must be %s, not %s", path, want, firstLine(string(raw))), path
	}
}

const (
	// maxStartID is the length, in bytes, of the longest start_id that the control plane stores.
	maxStartID = 1 << 10
	// maxCopies bounds min_healthy_copies.
	maxCopies = 100_000
)

func (p *infoParser) info(raw json.RawMessage) (info Info) {
	p.object("the output", "", raw, map[string]func(string, json.RawMessage){
		"store_id":      p.text(&info.StoreID),
		"store_version": p.text(&info.StoreVersion),
		"start_id": func(path string, raw json.RawMessage) {
			p.text(&info.StartID)(path, raw)
			if len(info.StartID) > maxStartID {
				p.fail(path, fmt.Sprintf("at most %d bytes long", maxStartID), raw)
			}
		},
		"pid": func(path string, raw json.RawMessage) {
			if json.Unmarshal(raw, &info.PID) != nil || info.PID < 0 {
				p.fail(path, "the id of a process", raw)
			}
		},
		"status": p.text(&info.Status),
		"reason": p.text(&info.Reason),
		"role":   p.role(&info.Role),
		"attributes": func(path string, raw json.RawMessage) {
			decoder := json.NewDecoder(bytes.NewReader(raw))
			decoder.UseNumber() // keep the original spelling of numbers
			if decoder.Decode(&info.Attributes) != nil {
				p.fail(path, "an object", raw)
			}
		},
		"shards": func(path string, raw json.RawMessage) {
			var items []json.RawMessage
			if json.Unmarshal(raw, &items) != nil {
				p.fail(path, "a list", raw)
			}
			info.Shards = make([]Shard, len(items))
			for i, item := range items {
				p.shard(fmt.Sprintf("%s[%d]", path, i), item, &info.Shards[i])
			}
		},
		"min_healthy_copies": p.copies(&info.MinHealthyCopies),
		"unsafe_to_stop":     p.unsafeToStop(&info.UnsafeToStop),
	})
	if info.Shards == nil {
		return info
	}
	for i := range info.Shards {
		if info.Shards[i].MinHealthyCopies == 0 {
			info.Shards[i].MinHealthyCopies = info.MinHealthyCopies
		}
	}
	info.MinHealthyCopies = 0 // if there are shards, the top-level value is only a default for them
	return info
}

// shard parses a shard, which is either an object or just the shard's ID.
func (p *infoParser) shard(path string, raw json.RawMessage, shard *Shard) {
	if raw[0] == '"' || raw[0] == '-' || raw[0] >= '0' && raw[0] <= '9' {
		p.text(&shard.ID)(path, raw)
		return
	}
	if raw[0] != '{' && raw[0] != 'n' {
		p.fail(path, "an object or an id", raw)
		return
	}
	p.object(path, path+".", raw, map[string]func(string, json.RawMessage){
		"id":                 p.text(&shard.ID),
		"role":               p.role(&shard.Role),
		"min_healthy_copies": p.copies(&shard.MinHealthyCopies),
		"lag": func(path string, raw json.RawMessage) {
			shard.Lag = &Lag{}
			p.object(path, path+".", raw, map[string]func(string, json.RawMessage){
				"unit": p.text(&shard.Lag.Unit),
				"value": func(path string, raw json.RawMessage) {
					if json.Unmarshal(raw, &shard.Lag.Value) != nil {
						p.fail(path, "a number", raw)
					}
				},
			})
		},
	})
}

// object parses an object by calling the reader for each key. It skips null values, and warns about unknown keys.
func (p *infoParser) object(path, prefix string, raw json.RawMessage, readers map[string]func(string, json.RawMessage)) {
	var values map[string]json.RawMessage
	if err := json.Unmarshal(raw, &values); err != nil {
		p.fail(path, "an object", raw)
		return
	}
	for _, key := range slices.Sorted(maps.Keys(values)) {
		switch read := readers[key]; {
		case read == nil:
			p.warn("the unknown key %q is ignored", prefix+key)
		case string(values[key]) != "null":
			read(prefix+key, values[key])
		}
	}
}

// copies reads how many copies a shard needs.
func (p *infoParser) copies(into *int) func(string, json.RawMessage) {
	return func(path string, raw json.RawMessage) {
		var number float64
		if json.Unmarshal(raw, &number) != nil || number != math.Trunc(number) || number < 1 || number > maxCopies {
			p.fail(path, fmt.Sprintf("a whole number from 1 to %d", maxCopies), raw)
			return
		}
		*into = int(number)
	}
}

// unsafeToStop parses unsafe_to_stop. It accepts a boolean as well as a reason, because a parse error would discard the probe's warning
// that the node must not be stopped.
func (p *infoParser) unsafeToStop(into *string) func(string, json.RawMessage) {
	return func(path string, raw json.RawMessage) {
		switch string(raw) {
		case "true":
			*into = "the probe gives no reason"
		case "false":
		default:
			p.text(into)(path, raw)
		}
	}
}

// text parses a string. It also accepts a number, and keeps its spelling.
func (p *infoParser) text(into *string) func(string, json.RawMessage) {
	return func(path string, raw json.RawMessage) {
		if json.Unmarshal(raw, into) == nil {
			return
		}
		var number json.Number
		if json.Unmarshal(raw, &number) != nil {
			p.fail(path, "a text", raw)
			return
		}
		*into = strings.TrimSpace(string(raw))
	}
}

// role parses a role, and trims spaces and invisible characters. Playbooks compare roles exactly, so a primary whose role had a
// stray carriage return would not be ordered last.
func (p *infoParser) role(into *string) func(string, json.RawMessage) {
	return func(path string, raw json.RawMessage) {
		p.text(into)(path, raw)
		*into = strings.TrimFunc(*into, func(r rune) bool { return unicode.IsSpace(r) || unicode.Is(unicode.Cf, r) })
	}
}
