package api_test

import (
	"maps"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/tests/apitest"
)

func TestAnApplyStoresNothingIfItsBaseIsNotTheStoredRevision(t *testing.T) {
	_, h := leading(t)
	first := "---\n" + apitest.Playbook + schedule + freeze
	theirs, mine := strings.Replace(first, "default: 1", "default: 2", 1), strings.Replace(first, "0 2 *", "0 3 *", 1)
	wantStored := func(want map[string]int64) {
		t.Helper()
		if got := into[struct{ Base map[string]int64 }](t, ok(t, call(t, h, "POST", "/api/v1/apply/consequence", mine), 200)).Base; !maps.Equal(got, want) {
			t.Errorf("want the revisions %v; got %v", want, got)
		}
	}
	wantStored(map[string]int64{"playbook/restart": 0, "schedule/nightly": 0, "freeze/sales": 0})
	rejected(t, call(t, h, "POST", "/api/v1/apply?base=schedule/nightly@1", first), 409, "document_changed", "schedule nightly was deleted")
	ok(t, call(t, h, "POST", "/api/v1/apply?base=playbook/restart@0&base=freeze/sales@0", first), 200)
	ok(t, call(t, h, "POST", "/api/v1/apply", theirs), 200)

	rejected(t, call(t, h, "POST", "/api/v1/apply?base=schedule/nightly@1&base=playbook/restart@1", mine), 409, "document_changed", "revision 2, not 1")
	rejected(t, call(t, h, "POST", "/api/v1/apply?base=freeze/sales@0", mine), 409, "document_changed", "freeze sales was created")
	for _, base := range []string{"playbook/restart", "playbook/restart@-1", "playbook/other@1", "restart@2"} {
		rejected(t, call(t, h, "POST", "/api/v1/apply?base="+base, mine), 400, "bad_request", "query.base")
	}
	wantStored(map[string]int64{"playbook/restart": 2, "schedule/nightly": 1, "freeze/sales": 1})

	ok(t, call(t, h, "POST", "/api/v1/apply?base=schedule/nightly@1&base=playbook/restart@2", mine), 200)
	wantStored(map[string]int64{"playbook/restart": 3, "schedule/nightly": 2, "freeze/sales": 1})
}
