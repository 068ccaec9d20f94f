package web_test

import (
	"compress/gzip"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/internal/web"
)

// maxPage limits the compressed size of the page, because on-call operators also load it over a mobile network.
const maxPage = 100 << 10

func get(t *testing.T, path string, headers ...string) *http.Response {
	t.Helper()
	r := httptest.NewRequest(http.MethodGet, path, nil)
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	w := httptest.NewRecorder()
	web.Handler().ServeHTTP(w, r)
	return w.Result()
}

func body(t *testing.T, answer *http.Response) string {
	t.Helper()
	text, err := io.ReadAll(answer.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

var assets = regexp.MustCompile(`(?:src|href)="(/assets/[^"]+)"`)

func TestThePageIsSmallAndItsAssetsAreCached(t *testing.T) {
	weight := 0
	for _, asset := range assets.FindAllStringSubmatch(body(t, get(t, "/")), -1) {
		answer := get(t, asset[1], "Accept-Encoding", "gzip")
		if answer.StatusCode != 200 || !strings.Contains(answer.Header.Get("Cache-Control"), "immutable") {
			t.Errorf("%s: %d, %v", asset[1], answer.StatusCode, answer.Header)
		}
		weight += len(body(t, answer))
	}
	if weight < 1000 || weight > maxPage {
		t.Errorf("the files have %d bytes, compressed; at most %d are allowed", weight, maxPage)
	}
}

func TestTheEditorIsASeparateCachedAsset(t *testing.T) {
	if page := body(t, get(t, "/")); strings.Contains(page, "editor") {
		t.Errorf("the first load includes the editor:\n%s", page)
	}
	app := body(t, get(t, regexp.MustCompile(`/assets/rare-\w+\.js`).FindString(body(t, get(t, "/assets/app.js")))))
	editor := regexp.MustCompile(`/assets/editor-\w+\.js`).FindString(app)
	if editor == "" || strings.Contains(app, "cm-scroller") {
		t.Fatal("the page does not load the editor as a file of its own: make web builds it")
	}
	if answer := get(t, editor); !strings.Contains(answer.Header.Get("Cache-Control"), "immutable") || !strings.Contains(body(t, answer), "cm-scroller") {
		t.Errorf("%s: %d, %v", editor, answer.StatusCode, answer.Header)
	}
	if !strings.Contains(body(t, get(t, "/assets/licenses.txt")), "@codemirror/view") {
		t.Error("the licence of the editor is missing")
	}
}

// A browser would run a script twice if it were imported both with and without its hash.
func TestScriptsNameEachOtherByTheirHashes(t *testing.T) {
	for _, name := range []string{"app", "chunk", "rare", "editor"} {
		if plain := regexp.MustCompile(`/assets/\w+\.js`).FindString(body(t, get(t, "/assets/"+name+".js"))); plain != "" {
			t.Errorf("%s.js names %s", name, plain)
		}
	}
}

func TestThePageRunsNoScriptButItsOwn(t *testing.T) {
	answer := get(t, "/runs/1")
	policy := answer.Header.Get("Content-Security-Policy")
	for _, want := range []string{"default-src 'none'", "script-src 'self'", "require-trusted-types-for 'script'", "frame-ancestors 'none'"} {
		if !strings.Contains(policy, want) {
			t.Errorf("the policy lacks %s: %s", want, policy)
		}
	}
	if strings.Contains(policy, "unsafe") {
		t.Error(policy)
	}
	if answer.Header.Get("Cache-Control") != "no-cache" {
		t.Error("a browser would keep the page when the replica is upgraded")
	}
}

func TestAnUnknownHashGetsTheCurrentAssetUncached(t *testing.T) {
	answer := get(t, "/assets/app-000000000000.js")
	if answer.StatusCode != 200 || answer.Header.Get("Cache-Control") != "no-cache" {
		t.Errorf("want 200 with no-cache; got %d, %v", answer.StatusCode, answer.Header)
	}
	if answer := get(t, "/assets/none.js"); answer.StatusCode != 404 {
		t.Errorf("a file that does not exist: %d", answer.StatusCode)
	}
}

func TestAFileThatABrowserHasIsNotSentAgain(t *testing.T) {
	first := get(t, "/", "Accept-Encoding", "gzip")
	if _, err := gzip.NewReader(first.Body); err != nil {
		t.Fatal(err)
	}
	if again := get(t, "/", "Accept-Encoding", "gzip", "If-None-Match", first.Header.Get("ETag")); again.StatusCode != 304 {
		t.Errorf("it is sent again: %d", again.StatusCode)
	}
	if plain := get(t, "/", "If-None-Match", first.Header.Get("ETag")); plain.StatusCode != 200 {
		t.Errorf("it was not sent in the encoding that was asked for: %d", plain.StatusCode)
	}
}
