package docs_test

import (
	"strings"
	"testing"
)

func TestEveryWaitSaysWhatToDo(t *testing.T) {
	for _, reason := range declared(t, "../record/wait.go", "WaitReason") {
		if !strings.Contains(reason.comment, " Cure: ") {
			t.Errorf(`the comment of the wait %s has no "Cure:"`, reason.value)
		}
	}
	if !strings.Contains(read(t, "tasks/waiting.md"), "reference/states.md#what-a-run-waits-for") {
		t.Error("tasks/waiting.md does not link to the table of waits")
	}
}
