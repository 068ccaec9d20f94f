package docs_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/internal/agent/datastore"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/tests/generated"
)

var (
	driverPages = []string{"redis", "sentinel", "postgresql", "patroni", "mongodb", "etcd", "mysql", "group-replication", "galera", "kafka", "opensearch", "elasticsearch"}
	// readingPages describe datastores that have no driver.
	readingPages = []string{"cassandra", "rabbitmq", "zookeeper"}
)

func datastorePage(name string) string { return "datastores/" + name + ".md" }

func TestThePagesOfDatastoresOpenAlike(t *testing.T) {
	opening := []string{"Privileges", "The agent's file", "What happens to the primary", "Usual commands"}
	const last = "What the driver detects"
	for _, name := range slices.Concat(driverPages, readingPages) {
		page := datastorePage(name)
		text := unfenced(read(t, page))
		var headings []string
		for line := range strings.Lines(text) {
			if heading, found := strings.CutPrefix(line, "## "); found {
				headings = append(headings, strings.TrimSpace(heading))
			}
		}
		if len(headings) < len(opening) || !slices.Equal(headings[:len(opening)], opening) {
			t.Errorf("%s: want the first headings to be %q; got %q", page, opening, headings)
			continue
		}
		if slices.Contains(driverPages, name) && headings[len(headings)-1] != last {
			t.Errorf("%s: want the last heading to be %q; got %q", page, last, headings)
		}
		if introduction, _, _ := strings.Cut(text, "\n## "); !strings.Contains(introduction, "(../reference/support.md") {
			t.Errorf("%s: want a link to the tested versions before the first section", page)
		}
		if !strings.Contains(read(t, "reference/support.md"), "(../"+page+")") {
			t.Errorf("%s: want a link to it on the page of the tested versions", page)
		}
		for _, command := range []string{"replictl plan builtin.restart -c ", "replictl run start builtin.restart -c ", "-p only_needed=true"} {
			if !strings.Contains(section(t, page, "## Usual commands"), command) {
				t.Errorf("%s: want %q among the usual commands", page, command)
			}
		}
	}
}

// TestGeneratedReasonsOfDrivers lists the keys of reasons that each driver's source uses, with the meanings from the table of reasons.
func TestGeneratedReasonsOfDrivers(t *testing.T) {
	shared := map[string][]string{"postgresql": {"pg"}, "patroni": {"pg"}}
	for _, name := range []string{"redis", "postgresql", "patroni", "mongodb", "etcd", "mysql", "kafka", "opensearch"} {
		var source strings.Builder
		for _, folder := range append(shared[name], name) {
			for _, file := range matching(t, "../internal/agent/driver/"+folder+"/*.go") {
				if !strings.HasSuffix(file, "_test.go") {
					source.WriteString(read(t, file))
				}
			}
		}
		used := regexp.MustCompile(`record\.Reason\w+`).FindAllString(source.String(), -1)
		rows := [][]string{{"reason", "meaning"}}
		for _, c := range declared(t, "../record/reason_key.go", "ReasonKey") {
			if slices.Contains(used, "record."+c.name) {
				rows = append(rows, []string{"`" + c.value + "`", c.comment})
			}
		}
		generated.Part(t, datastorePage(name), "reasons", generated.Table(rows))
	}
}

// A driver with two pages, such as those of Redis and Sentinel, may show each command on either page.
func TestThePagesOfDriversShowTheRightsThatTheDriversPrint(t *testing.T) {
	printed, shown := map[string][]string{}, map[string][]string{}
	for _, name := range driverPages {
		page := datastorePage(name)
		driver, rights := printedRights(t, page)
		printed[driver] = append(printed[driver], commandsOf(rights)...)
		granting, _, _ := strings.Cut(section(t, page, "## Privileges"), "\n### ")
		for _, command := range commandsOf(fencedText(granting)) {
			shown[driver] = append(shown[driver], command)
			if !slices.Contains(commandsOf(rights), command) {
				t.Errorf("%s shows %q, but the driver prints:\n%s", page, command, rights)
			}
		}
	}
	for driver, commands := range printed {
		for _, command := range commands {
			if !slices.Contains(shown[driver], command) {
				t.Errorf("the driver %s prints %q, but none of its pages shows that", driver, command)
			}
		}
	}
}

// printedRights returns the driver that the agent's file on a page names, and the rights that the driver prints for that file.
func printedRights(t *testing.T, page string) (driver, rights string) {
	t.Helper()
	agent, err := config.LoadAgent(file(t, minimalAgent+fencedText(section(t, page, "## The agent's file"))), nil)
	if err != nil || agent.Datastore == nil {
		t.Fatalf("%s: want a valid section datastore in the agent's file; got %v", page, err)
	}
	noSecret := func(*config.Secret) func() (string, error) { return nil }
	d, err := datastore.New(datastore.Config{File: *agent.Datastore, Secret: noSecret, DataDir: t.TempDir()})
	if err != nil {
		t.Fatalf("%s: %v", page, err)
	}
	defer d.Close()
	return agent.Datastore.Driver, d.Rights()
}

// fencedText returns the text of all fenced blocks in a piece of a document.
func fencedText(text string) string {
	var b strings.Builder
	for i, part := range strings.Split(text, "```") {
		if _, code, _ := strings.Cut(part, "\n"); i%2 == 1 {
			b.WriteString(code)
		}
	}
	return b.String()
}

// commandsOf returns the lines of a script without their comments, and without the quotes around PostgreSQL's role names.
func commandsOf(script string) (commands []string) {
	for line := range strings.Lines(script) {
		for _, comment := range []string{"# ", "-- ", "// "} {
			line, _, _ = strings.Cut(line, comment)
		}
		if line = strings.TrimSpace(line); line != "" {
			commands = append(commands, strings.ReplaceAll(line, ` "replicante"`, " replicante"))
		}
	}
	return commands
}
