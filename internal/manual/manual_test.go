package manual_test

import (
	"html"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"testing"

	playbooks "github.com/replicante-io/playbooks"
	"github.com/replicante-io/playbooks/internal/manual"
)

func get(t *testing.T, m *manual.Manual, path string) (status int, body string) {
	t.Helper()
	w := httptest.NewRecorder()
	m.ServeHTTP(w, httptest.NewRequest("GET", path, nil))
	return w.Code, w.Body.String()
}

var (
	link   = regexp.MustCompile(`(?:href|src)="([^"]+)"`)
	anchor = regexp.MustCompile(` id="([^"]+)"`)
)

func TestEveryLinkOfTheManualLeadsSomewhere(t *testing.T) {
	m := manual.New(playbooks.Documents, "v1")
	pages := map[string]string{}
	var visit func(from, path string)
	visit = func(from, path string) {
		if _, seen := pages[path]; seen {
			return
		}
		status, body := get(t, m, path)
		if pages[path] = body; status != 200 {
			t.Errorf("%s links to %s: %d", from, path, status)
			return
		}
		if !strings.HasPrefix(body, "<!doctype") {
			return
		}
		for _, found := range link.FindAllStringSubmatch(body, -1) {
			to, err := url.Parse(html.UnescapeString(found[1]))
			if err != nil {
				t.Errorf("%s links to %s: %v", path, found[1], err)
				continue
			}
			if to.Host != "" || !strings.HasPrefix(to.Path, manual.Path) && to.Path != "" {
				continue
			}
			if to.Path != "" {
				visit(path, to.Path)
			} else {
				to.Path = path
			}
			if to.Fragment == "" {
				continue
			}
			there := false
			for _, id := range anchor.FindAllStringSubmatch(pages[to.Path], -1) {
				there = there || html.UnescapeString(id[1]) == to.Fragment
			}
			if !there {
				t.Errorf("%s links to %s, which has no such heading", path, found[1])
			}
		}
	}
	visit("", manual.Path)
	if len(pages) < 40 {
		t.Errorf("only %d pages", len(pages))
	}
}

func TestASearchFindsTheSectionsWithAllWords(t *testing.T) {
	m := manual.New(playbooks.Documents, "v1")
	_, body := get(t, m, "/docs/?q=max_unavailable+Known")
	if !strings.Contains(body, `href="/docs/reference/`) || strings.Contains(body, "0 sections") {
		t.Errorf("it finds nothing in the reference: %s", body)
	}
	_, body = get(t, m, "/docs/?q=approval+on_timeout")
	if !strings.Contains(body, "approval") || !strings.Contains(body, "on_timeout") {
		t.Errorf("names in the text are not found, or not shown: %s", body)
	}
	status, body := get(t, m, "/docs/?q="+url.QueryEscape(`<script>alert(1)</script>`))
	if status != 200 || strings.Contains(body, "<script>") || !strings.Contains(body, "0 sections") {
		t.Errorf("%d: %s", status, body)
	}
}

func TestOnlyDocumentsAreServed(t *testing.T) {
	m := manual.New(playbooks.Documents, "v1")
	for _, path := range []string{"/docs/nosuch", "/docs/files/../../go.mod", "/docs/files/go.mod", "/docs/files/", "/docs/../go.mod"} {
		if status, body := get(t, m, path); status != 404 {
			t.Errorf("%s: %d %.80s", path, status, body)
		}
	}
}
