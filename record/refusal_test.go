package record_test

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/record"
)

func TestOverridesAreAdvisedOnlyIfTheyLiftAllReasons(t *testing.T) {
	for codes, want := range map[string]string{"data_loss": "[data_loss]", "data_loss bad_start bad_start": "[data_loss bad_start]", "data_loss unsupported": "[]"} {
		var reasons []record.Error
		for code := range strings.FieldsSeq(codes) {
			reasons = append(reasons, record.Error{Code: code, Data: record.Document{"node": "a"}})
		}
		rejected := record.RejectForAll(reasons)
		if got := fmt.Sprint(record.OverridesFor(rejected.Codes())); got != want || !reflect.DeepEqual(rejected.Reasons(), reasons) {
			t.Errorf("%s: want %s; got %s for %+v", codes, want, got, rejected.Reasons())
		}
	}
}
