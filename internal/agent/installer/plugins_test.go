package installer

import (
	"strings"
	"testing"
)

func TestAnUpgradeIsRefusedIfAnUnfitPluginIsNotReplacedWithIt(t *testing.T) {
	tool := &Tool{Config: Config{UnfitPlugins: func(name, _ string) ([]string, error) {
		return map[string][]string{"db": {"/plugins/repository-s3/descriptor"}}[name], nil
	}}}
	plan := Plan{Changes: []Change{{Package: "upgraded-too", To: "1"}, {Package: "db", From: "2.18.0", To: "2.18.1"}}}
	for owner, refused := range map[string]bool{"": true, "left-alone": true, "db": false, "upgraded-too": false} {
		err := tool.CheckUpgrade(plan, []string{"db"}, "", func(string) (string, error) { return owner, nil })
		if (err != nil) != refused || err != nil && !strings.Contains(err.Error(), "repository-s3") {
			t.Errorf("with the owner %q: got %v", owner, err)
		}
	}
}
