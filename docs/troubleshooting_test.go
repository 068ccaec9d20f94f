package docs_test

import (
	"regexp"
	"testing"
)

func TestTroubleshootingLeadsFromEachWaitToWhatToDo(t *testing.T) {
	reasons := regexp.MustCompile(`WaitReason += "(\w+)"`).FindAllStringSubmatch(read(t, "../record/wait.go"), -1)
	if len(reasons) < 10 {
		t.Fatalf("only %d reasons were found", len(reasons))
	}
	text := read(t, "troubleshooting.md")
	for _, reason := range reasons {
		if row := regexp.MustCompile("(?m)^\\|[^|]*`" + reason[1] + "`.*\\]\\(troubleshooting/"); !row.MatchString(text) {
			t.Errorf("troubleshooting.md has no row with a link for the wait %s", reason[1])
		}
	}
}
