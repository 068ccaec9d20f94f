package notify

import (
	"encoding/base64"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/internal/textfile"
	"github.com/replicante-io/playbooks/internal/yamltree"
)

const (
	// maxFile limits the size of each of a hook's files.
	maxFile = 16 << 10
	// minPart is the length from which a part of a URL is redacted as a possible secret. Shorter parts are likely to be ordinary
	// words that an error message needs.
	minPart = 8
)

// receiver holds the URL and the credentials from a hook's files.
type receiver struct {
	url *url.URL
	// keys are the signing keys for CloudEvents. There are two during a key rotation.
	keys [][]byte
	// routingKey is the PagerDuty integration key.
	routingKey string
	// private lists the strings to redact from errors.
	private []string
}

// receiver reads the hook's files. If they are unusable, it logs a warning and returns their last valid contents.
func (h *hook) receiver() (*receiver, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	fresh, err := h.read()
	if err == nil {
		if h.last != nil && h.last.digest() != fresh.digest() {
			h.failure = failure{}
			h.repairs.Add(1)
		}
		h.last, h.failed = fresh, ""
		return fresh, nil
	}
	if h.last == nil {
		return nil, err
	}
	if h.failed != err.Error() {
		h.failed = err.Error()
		h.log.Warn("the files of the hook cannot be used; their previous content stays in use", "error", err)
	}
	return h.last, nil
}

func (h *hook) read() (*receiver, error) {
	r := &receiver{}
	lines, err := readLines(h.URLFile)
	if err != nil {
		return nil, fmt.Errorf("url_file: %w", err)
	}
	if len(lines) != 1 {
		return nil, fmt.Errorf("url_file: %s has %d lines; write exactly one line, with the URL", h.URLFile, len(lines))
	}
	r.url, err = url.Parse(lines[0])
	if err != nil || r.url.Scheme != "https" && r.url.Scheme != "http" || r.url.Hostname() == "" { // do not wrap err, which quotes the URL
		return nil, fmt.Errorf("url_file: %s does not contain a valid URL; write a URL that begins with https:// or http://", h.URLFile)
	}
	r.keepPrivate(lines[0], r.url.String(), r.url.RequestURI(), r.url.Host, r.url.Hostname())
	r.keepPartsPrivate()
	if h.SecretFile == "" {
		return r, nil
	}
	lines, err = readLines(h.SecretFile)
	if err == nil {
		r.keepPrivate(lines...)
		for _, line := range lines {
			r.keepPrivate(strings.TrimPrefix(line, "whsec_"))
		}
		err = r.take(h.Format, lines)
	}
	if err != nil {
		return nil, fmt.Errorf("secret_file: %s: %w", h.SecretFile, err)
	}
	return r, nil
}

// take parses the lines of the secret file. Its errors never quote a secret.
func (r *receiver) take(format Format, lines []string) error {
	if format == FormatPagerDuty {
		if len(lines) != 1 {
			return fmt.Errorf("the file has %d lines; write exactly one line, with the integration key", len(lines))
		}
		r.routingKey = lines[0]
		return nil
	}
	if len(lines) == 0 || len(lines) > 2 {
		return fmt.Errorf("the file has %d lines; write one line with the secret, or two lines (new secret, old secret) during a rotation", len(lines))
	}
	for i, line := range lines {
		key, err := base64.StdEncoding.DecodeString(strings.TrimPrefix(line, "whsec_"))
		if err != nil || len(key) < minKey || len(key) > maxKey {
			return fmt.Errorf("line %d is not a valid secret; write whsec_ followed by %d to %d random bytes in base64, for example with "+
				"`echo whsec_$(openssl rand -base64 32)`", i+1, minKey, maxKey)
		}
		r.keys = append(r.keys, key)
	}
	return nil
}

// keepPrivate adds strings to redact. It skips very short strings, which are not secrets and would garble other text.
func (r *receiver) keepPrivate(texts ...string) {
	for _, text := range texts {
		if len(text) > 3 {
			r.private = append(r.private, text)
		}
	}
}

// keepPartsPrivate also redacts the individual parts of the URL, because a receiver that rejects a token often quotes just the token.
func (r *receiver) keepPartsPrivate() {
	password, _ := r.url.User.Password()
	r.keepPrivate(r.url.User.Username(), password)
	parts := append(strings.Split(r.url.EscapedPath(), "/"), strings.Split(r.url.Path, "/")...)
	for _, values := range r.url.Query() {
		parts = append(parts, values...)
	}
	for _, part := range parts {
		if len(part) >= minPart {
			r.keepPrivate(part)
		}
	}
}

// redact replaces the private strings in text.
func (r *receiver) redact(text string) string {
	// Sort the longest strings first, because one private string may contain another.
	longest := slices.SortedFunc(slices.Values(r.private), func(a, b string) int { return len(b) - len(a) })
	for _, private := range longest {
		text = strings.ReplaceAll(text, private, "…")
	}
	return text
}

// readLines reads the non-empty lines of a file.
func readLines(name string) ([]string, error) {
	content, err := textfile.ReadFile(name, maxFile)
	if err != nil {
		return nil, err
	}
	var lines []string
	for line := range strings.Lines(yamltree.Trim(string(content))) {
		line = strings.TrimSpace(line)
		if line != "" {
			lines = append(lines, line)
		}
	}
	return lines, nil
}
