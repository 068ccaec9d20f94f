package manual

import (
	"cmp"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"
)

const (
	maxFound = 50
	// around sets how many bytes of context an excerpt shows around a match.
	around = 100
	// maxWords limits the number of words in a query.
	maxWords = 10
)

// section is the text below one heading of a document.
type section struct {
	document, heading, url string
	text, lower            string
}

// found is a section that contains all words of a query.
type found struct {
	Document, Heading, URL, Excerpt string
	score                           int
}

func (m *Manual) allSections() []section {
	var all []section
	_ = fs.WalkDir(m.documents, ".", func(file string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || path.Ext(file) != ".md" {
			return err
		}
		source, err := fs.ReadFile(m.documents, file)
		if err != nil {
			return err
		}
		all = append(all, sectionsOf(file, string(source))...)
		return nil
	})
	return all
}

var marks = regexp.MustCompile("(?m)^[ \t]*```.*$|`+|\\*\\*|\\]\\([^)]*\\)|\\[|\\||-{3,}")

// words strips the markup from Markdown.
func words(markdown string) string { return marks.ReplaceAllString(markdown, "") }

func sectionsOf(file, source string) []section {
	var all []section
	current := section{url: urlOf(file)}
	title := ""
	end := func() {
		if strings.TrimSpace(current.text) != "" || current.heading != "" {
			current.document, current.heading, current.text = cmp.Or(title, file), words(current.heading), words(current.text)
			current.lower = strings.ToLower(current.heading + "\n" + current.text)
			all = append(all, current)
		}
	}
	fenced := false
	for line := range strings.Lines(source) {
		fenced = fenced != strings.HasPrefix(strings.TrimSpace(line), "```")
		level, name, isHeading := strings.Cut(strings.TrimSpace(line), " ")
		if !isHeading || fenced || level == "" || strings.Trim(level, "#") != "" {
			current.text += line
			continue
		}
		if level == "#" && title == "" {
			title = name
			continue
		}
		end()
		current = section{heading: name, url: urlOf(file) + "#" + string(ids{}.Generate([]byte(name), 0))}
	}
	end()
	return all
}

// search returns the sections that contain all words of the query. Matches in headings rank highest.
func (m *Manual) search(query string) []found {
	words := strings.Fields(strings.ToLower(query))
	words = words[:min(len(words), maxWords)]
	var all []found
	for _, s := range m.sections() {
		score, first := 0, len(s.lower)
		for _, word := range words {
			at := strings.Index(s.lower, word)
			if at < 0 {
				score = -1
				break
			}
			first = min(first, at)
			score += min(strings.Count(s.lower, word), 5)
			if strings.Contains(strings.ToLower(s.heading), word) {
				score += 20
			}
		}
		if score > 0 {
			all = append(all, found{s.document, s.heading, s.url, excerpt(s.text, first-len(s.heading)-1), score})
		}
	}
	slices.SortStableFunc(all, func(a, b found) int { return b.score - a.score })
	return all[:min(len(all), maxFound)]
}

// excerpt returns the text around a byte offset.
func excerpt(text string, at int) string {
	at = min(max(at, 0), len(text))
	from, to := max(at-around, 0), min(at+2*around, len(text))
	for from > 0 && !utf8.RuneStart(text[from]) {
		from--
	}
	for to < len(text) && !utf8.RuneStart(text[to]) {
		to++
	}
	cut := strings.Join(strings.Fields(text[from:to]), " ")
	if from > 0 {
		cut = "… " + cut
	}
	if to < len(text) {
		cut += " …"
	}
	return cut
}
