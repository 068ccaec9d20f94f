package manual

import (
	"bytes"
	"html/template"
	"path"
	"regexp"
	"strings"

	"github.com/yuin/goldmark"
	"github.com/yuin/goldmark/ast"
	"github.com/yuin/goldmark/extension"
	"github.com/yuin/goldmark/parser"
	"github.com/yuin/goldmark/text"
	"github.com/yuin/goldmark/util"
)

var markdown = goldmark.New(goldmark.WithExtensions(extension.GFM), goldmark.WithParserOptions(parser.WithAutoHeadingID()))

// accessible makes code blocks and tables scrollable by keyboard, and keeps screen readers from announcing empty table headers. The
// document's text is escaped, so the replacements match only real tags.
var accessible = strings.NewReplacer("<pre>", `<pre tabindex="0">`, "<table>", `<table tabindex="0">`, "<th></th>", "<td></td>")

// document is a Markdown file as HTML.
type document struct {
	title   string
	outline []heading
	html    template.HTML
}

// heading is a second-level or third-level heading.
type heading struct {
	Text, ID string
	Level    int
}

// render converts a Markdown file to HTML, and rewrites its links to URLs of the manual.
func render(file string, source []byte) document {
	root := markdown.Parser().Parse(text.NewReader(source), parser.WithContext(parser.NewContext(parser.WithIDs(ids{}))))
	var d document
	_ = ast.Walk(root, func(n ast.Node, entering bool) (ast.WalkStatus, error) {
		if !entering {
			return ast.WalkContinue, nil
		}
		switch n := n.(type) {
		case *ast.Heading:
			id, _ := n.AttributeString("id")
			name, _ := id.([]byte)
			words := plain(n, source)
			if n.Level == 1 && d.title == "" {
				d.title = words
			} else if n.Level <= 3 {
				d.outline = append(d.outline, heading{words, string(name), n.Level})
			}
		case *ast.Link:
			n.Destination = []byte(linkOf(file, string(n.Destination)))
		case *ast.Image:
			n.Destination = []byte(linkOf(file, string(n.Destination)))
		}
		return ast.WalkContinue, nil
	})
	var html bytes.Buffer
	if err := markdown.Renderer().Render(&html, source, root); err != nil {
		panic(err) // writing to a buffer cannot fail
	}
	d.html = template.HTML(accessible.Replace(html.String()))
	return d
}

// linkOf converts a link in a file to a URL of the manual.
func linkOf(file, to string) string {
	if strings.Contains(to, "://") || strings.HasPrefix(to, "#") {
		return to
	}
	target, anchor, found := strings.Cut(to, "#")
	if found {
		anchor = "#" + anchor
	}
	return urlOf(path.Join(path.Dir(file), target)) + anchor
}

// plain returns the text of a Markdown node without its markup.
func plain(n ast.Node, source []byte) string {
	var b strings.Builder
	_ = ast.Walk(n, func(n ast.Node, entering bool) (ast.WalkStatus, error) {
		if t, ok := n.(*ast.Text); ok && entering {
			b.Write(t.Segment.Value(source))
			if t.SoftLineBreak() || t.HardLineBreak() {
				b.WriteByte(' ')
			}
		}
		return ast.WalkContinue, nil
	})
	return b.String()
}

// ids generates heading IDs as GitHub does, so that the same links work here and on GitHub.
type ids struct{}

var notInIDs = regexp.MustCompile(`[^\p{L}\p{N} _-]`)

func (ids) Generate(value []byte, _ ast.NodeKind) []byte {
	return []byte(strings.ReplaceAll(notInIDs.ReplaceAllString(strings.ToLower(strings.TrimSpace(util.BytesToReadOnlyString(value))), ""), " ", "-"))
}

func (ids) Put([]byte) {}
