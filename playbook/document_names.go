package playbook

import (
	"fmt"
	"strings"

	"github.com/replicante-io/playbooks/internal/yamltree"
	"github.com/replicante-io/playbooks/record"
)

// Names maps the documents found so far to their files.
type Names map[DocumentName]string

// DocumentName names a document. Documents of different kinds may have the same name.
type DocumentName struct{ Kind, Name string }

// Add records which file contains a document. It returns a problem if the same kind and name were added before, and nil otherwise.
func (n Names) Add(file string, document DocumentName) *record.Problem {
	if other, twice := n[document]; twice {
		return &record.Problem{File: file, Line: 1, Column: 1, Path: "metadata.name", Code: yamltree.CodeDuplicate,
			Message: fmt.Sprintf("%s %s is also in %s: send each name once", strings.ToLower(document.Kind), document.Name, other)}
	}
	n[document] = file
	return nil
}

// Taken returns the problem to report if a stored document of another kind has the same name. Playbooks and campaigns share one namespace.
func (n Names) Taken(document DocumentName, kind string) record.Problem {
	return record.Problem{File: n[document], Line: 1, Column: 1, Path: "metadata.name", Code: yamltree.CodeDuplicate,
		Message: fmt.Sprintf("%s is the name of a %s, and a name cannot change between playbook and campaign: choose another name", document.Name, strings.ToLower(kind))}
}

// PlaybookNames returns the names of the playbooks and campaigns in a text, even if they have problems.
func PlaybookNames(data []byte) (names []string) {
	_, roots := yamltree.Parse("", data, record.MaxPlaybookText)
	for _, root := range roots {
		kind, name := root.Child("kind"), root.Child("metadata").Child("name")
		if kind.IsString() && name.IsString() && (kind.Text() == kindPlaybook || kind.Text() == kindCampaign) {
			names = append(names, name.Text())
		}
	}
	return names
}
