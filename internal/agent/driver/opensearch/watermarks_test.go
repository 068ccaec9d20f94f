package opensearch

import (
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/internal/agent/driver/flatyaml"
)

func TestWatermarksMustBeOfOneKindAndInOrder(t *testing.T) {
	for given, blamed := range map[string]string{
		"":                                      "",
		"low: 90%":                              "",
		"low: 0.9":                              "",
		"low: 0.57, high: 57%":                  "",
		"low: 93%, high: 95%, flood_stage: 97%": "",
		"low: 1GB, high: 600mb, flood_stage: 500mb": "",
		"low: 0b, high: 0b, flood_stage: 0b":        "",
		"low: '${LOW}'":                             "",
		"low: 97%":                                  "low",
		"high: 0.8":                                 "high",
		"low: 93%, high: 96%":                       "high",
		"flood_stage: 10gb":                         "flood_stage",
		"low: 600mb, high: 1gb, flood_stage: 500mb": "low",
	} {
		values, err := flatyaml.Parse("file", []byte(strings.TrimSuffix(watermarkPrefix, ".")+": {"+given+"}"))
		if err != nil {
			t.Fatal(err)
		}
		got := ""
		for _, fault := range (&nodeSettings{product: productOf("8.19.2"), version: "8.19.2", values: values}).conflicts() {
			got += strings.TrimPrefix(fault.Setting, watermarkPrefix)
		}
		if got != blamed {
			t.Errorf("%s: want a fault of %q; got one of %q", given, blamed, got)
		}
	}
}
