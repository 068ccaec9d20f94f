package upload

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/replicante-io/playbooks/internal/api/problem"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// An apply can name the stored revisions that it is based on, so that it undoes no change that its author has not seen.

// maxBases limits the documents in the result of StoredRevisions, which must fit into a URL.
const maxBases = 100

// baseName returns the name of a document as a base gives it, such as playbook/restart.
func baseName(name playbook.DocumentName) string { return strings.ToLower(name.Kind) + "/" + name.Name }

// StoredRevisions returns the stored revisions of the upload's first documents by KIND/NAME. A new document has revision 0.
func (up *Upload) StoredRevisions(before map[playbook.DocumentName]Stored) map[string]int64 {
	revisions := map[string]int64{}
	for _, name := range up.Order[:min(len(up.Order), maxBases)] {
		revisions[baseName(name)] = before[name].Revision
	}
	return revisions
}

// SetBases makes the upload depend on stored revisions. Each base has the form KIND/NAME@REVISION, and must name a document of the upload.
func (up *Upload) SetBases(bases []string) error {
	for _, base := range bases {
		named, number, _ := strings.CutLast(base, "@")
		revision, err := strconv.ParseUint(number, 10, 63)
		if err != nil {
			return problem.BadRequest(fmt.Sprintf("query.base: %q must be KIND/NAME@REVISION, as in playbook/restart@3", text.Shorten(base)))
		}
		if !slices.ContainsFunc(up.Order, func(name playbook.DocumentName) bool { return baseName(name) == named }) {
			return problem.BadRequest(fmt.Sprintf("query.base: the request has no document %q", text.Shorten(named)))
		}
		kind, name, _ := strings.Cut(named, "/")
		up.Bases = append(up.Bases, record.BaseRevision{Kind: kind, Name: name, Revision: int64(revision)})
	}
	return nil
}

// Conflict returns the response for an apply whose base is no longer the stored revision.
func Conflict(e *store.ChangedError) *problem.Failure {
	what := fmt.Sprintf("changed meanwhile: it has revision %d, not %d", e.Stored, e.Base.Revision)
	switch {
	case e.Stored == 0:
		what = "deleted meanwhile"
	case e.Base.Revision == 0:
		what = "created meanwhile"
	}
	return problem.New(http.StatusConflict, problem.CodeDocumentChanged, e.Base.Kind+" "+e.Base.Name+" was "+what).
		Advise("Nothing was stored. Compare your text with the stored one, and then apply it again.")
}
