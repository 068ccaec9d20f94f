//go:build integration

package page_test

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

// openBrowser starts a Chromium that ends with the test.
func openBrowser(t *testing.T) context.Context {
	t.Helper()
	path := testenv.Program(t, "chromium", "chromium")
	allocator, stop := chromedp.NewExecAllocator(context.WithoutCancel(t.Context()), chromedp.ExecPath(path), chromedp.Headless, chromedp.NoSandbox, chromedp.DisableGPU,
		chromedp.IgnoreCertErrors, chromedp.NoFirstRun, chromedp.WindowSize(1280, 900), chromedp.StartTimeout(wait.Timeout), chromedp.WSURLReadTimeout(wait.Timeout),
		chromedp.Flag("disable-dev-shm-usage", true), chromedp.Flag("hide-scrollbars", true), chromedp.UserDataDir(t.TempDir()))
	t.Cleanup(stop)
	browser, end := chromedp.NewContext(allocator)
	t.Cleanup(end)
	if err := chromedp.Do(browser); err != nil {
		t.Fatalf("start Chromium: %v", err)
	}
	return browser
}

// tab is a browser tab that a test controls.
type tab struct {
	t   *testing.T
	ctx context.Context
	// clicks counts the calls of click and clickOn. A test that clicks in another way must increment it.
	clicks int
}

// watching is a script that records Content-Security-Policy violations, script errors, and the time when a run's nodes were first
// drawn.
const watching = `window.__wrong = [];
new MutationObserver(() => { if (document.querySelector('canvas')?.width > 300) window.__drawn ??= performance.now() }).observe(document, {subtree: true, childList: true, attributeFilter: ['width']});
addEventListener('securitypolicyviolation', (e) => __wrong.push('policy: ' + e.violatedDirective + ' ' + e.blockedURI + ' ' + e.sample));
addEventListener('error', (e) => __wrong.push('error: ' + e.message));
addEventListener('unhandledrejection', (e) => __wrong.push('rejection: ' + e.reason));`

// openTab opens a URL in a new tab. The test fails if the page has recorded a script error or a policy violation by the end.
func openTab(t *testing.T, browser context.Context, url string, options ...chromedp.ContextOption) *tab {
	t.Helper()
	ctx, end := chromedp.NewContext(browser, options...)
	t.Cleanup(end)
	tab := &tab{t: t, ctx: ctx}
	if _, err := chromedp.Call(ctx, page.AddScriptToEvaluateOnNewDocument, page.AddScriptToEvaluateOnNewDocumentParams{Source: watching}); err != nil {
		t.Fatal(err)
	}
	tab.visit(url)
	t.Cleanup(func() {
		if wrong := eval[[]string](tab, "window.__wrong"); len(wrong) > 0 {
			t.Errorf("this went wrong in the page: %q", wrong)
		}
		if t.Failed() {
			t.Logf("$ document.body.innerText\n%s", eval[string](tab, "document.body.innerText"))
			tab.shoot(filepath.Join(os.TempDir(), "page-"+strings.ReplaceAll(t.Name(), "/", "-")+".png"))
		}
	})
	return tab
}

func (tab *tab) visit(url string) {
	tab.t.Helper()
	tab.do(chromedp.Navigate(url))
}

// visitRun opens the page of a run, and returns the milliseconds until its nodes were drawn.
func (tab *tab) visitRun(url string) float64 {
	tab.t.Helper()
	tab.visit(url)
	tab.await("the nodes are drawn", "window.__drawn")
	return eval[float64](tab, "window.__drawn")
}

func (tab *tab) do(actions ...chromedp.Action[chromedp.Void]) {
	tab.t.Helper()
	ctx, cancel := context.WithTimeout(tab.ctx, wait.Timeout)
	defer cancel()
	if err := chromedp.Do(ctx, actions...); err != nil {
		tab.t.Fatal(err)
	}
}

// eval evaluates a JavaScript expression in the tab.
func eval[T any](tab *tab, expression string) T {
	tab.t.Helper()
	ctx, cancel := context.WithTimeout(tab.ctx, wait.Timeout)
	defer cancel()
	for {
		value, err := chromedp.Run(ctx, chromedp.Evaluate[T](expression, chromedp.EvalAwaitPromise))
		if err == nil {
			return value
		}
		if !strings.Contains(err.Error(), "navigated or closed") || ctx.Err() != nil { // after a navigation, retry on the new page
			tab.t.Fatalf("%s: %v", expression, err)
		}
	}
}

var pageTimeout = flag.Duration("page-timeout", wait.Timeout, "how long to wait for the page; a short timeout makes a test fail sooner")

// await waits until a JavaScript expression is true. The argument what describes the condition in a failure message.
func (tab *tab) await(what, expression string) {
	tab.t.Helper()
	wait.Within(*pageTimeout).Until(tab.t, what, func() bool {
		return eval[bool](tab, "(() => { try { return !!("+expression+") } catch { return false } })()") // the page may not be there yet
	})
}

// awaitText waits until the page shows a text. It ignores case, because CSS capitalizes some texts.
func (tab *tab) awaitText(text string) {
	tab.t.Helper()
	tab.await("the text "+quote(text), "document.body.innerText.toLowerCase().includes("+quote(strings.ToLower(text))+")")
}

func quote(text string) string {
	quoted, _ := json.Marshal(text) // marshalling a string cannot fail
	return string(quoted)
}

// found returns a JavaScript expression that finds the last visible element whose text has the given prefix.
// If a dialog is open, the expression searches only the dialog.
func found(selector, text string) string {
	return fmt.Sprintf(`[...(document.querySelector('dialog[open]') ?? document).querySelectorAll(%s)].findLast((e) => !e.disabled && e.getClientRects().length && e.innerText.trim().startsWith(%s))`,
		quote(selector), quote(text))
}

// click presses the button, link or row that begins with a text.
func (tab *tab) click(text string) {
	tab.t.Helper()
	tab.clickOn(text, found("button, a, summary, tr[data-row], label", text))
}

// clickOn clicks the element that a JavaScript expression finds. The text names the element in a failure message. A click that
// misses is cancelled, because it could follow another link.
func (tab *tab) clickOn(text, element string) {
	tab.t.Helper()
	tab.clicks++
	wait.Until(tab.t, text+" is pressed", func() bool {
		tab.await("something to press: "+text, element)
		at := eval[[]float64](tab, `(() => { const e = `+element+`; sessionStorage.setItem('pressed', 'no');
			removeEventListener('click', window.__aim, true);
			window.__aim = (click) => e.contains(click.target) ? sessionStorage.setItem('pressed', 'yes') : (click.preventDefault(), click.stopPropagation());
			addEventListener('click', __aim, {capture: true, once: true});
			e.scrollIntoView({block: 'center'}); const r = e.getBoundingClientRect(); return [r.left + Math.min(r.width / 2, 40), r.top + r.height / 2] })()`)
		tab.do(chromedp.MouseClickXY(at[0], at[1]))
		return !eval[bool](tab, "sessionStorage.getItem('pressed') === 'no'") // new data may have moved the element just before the click
	})
}

// fill enters a value into the field whose label begins with a text.
func (tab *tab) fill(label, value string) {
	tab.t.Helper()
	element := found("label", label)
	tab.await("the field "+label, `((e) => e.querySelector('input, textarea') || [...e.querySelectorAll('option')].some((o) => o.value === `+quote(value)+`))(`+element+`)`)
	eval[bool](tab, `(() => { const e = `+element+`.querySelector('input, select, textarea'); e.focus(); if (e.select) e.select(); else { e.value = `+quote(value)+`; e.dispatchEvent(new Event('change', {bubbles: true})) } return true })()`)
	if eval[bool](tab, "['INPUT', 'TEXTAREA'].includes(document.activeElement.tagName)") {
		tab.do(chromedp.KeyEvent(value), chromedp.KeyEvent(kb.Tab))
	}
}

func (tab *tab) press(key string) {
	tab.t.Helper()
	tab.do(chromedp.KeyEvent(key))
}

// shoot saves a screenshot of the tab.
func (tab *tab) shoot(path string) {
	tab.t.Helper()
	ctx, cancel := context.WithTimeout(tab.ctx, wait.Timeout)
	defer cancel()
	picture, err := chromedp.Run(ctx, chromedp.CaptureScreenshot())
	if err == nil {
		err = os.WriteFile(path, picture, 0o644)
	}
	if err != nil {
		tab.t.Errorf("take a picture: %v", err)
		return
	}
	tab.t.Logf("the page is shown in %s", path)
}

func (tab *tab) size(width, height int64) {
	tab.t.Helper()
	tab.do(chromedp.EmulateViewport(width, height))
}

func (tab *tab) dark(on bool) {
	tab.t.Helper()
	scheme := "light"
	if on {
		scheme = "dark"
	}
	if _, err := chromedp.Call(tab.ctx, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{
		Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: scheme}}}); err != nil {
		tab.t.Fatal(err)
	}
}
