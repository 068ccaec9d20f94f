package opensearch

import (
	"cmp"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/needs"
)

// watermarks lists the disk watermarks with their defaults, in the order in which a filling disk must reach them.
var watermarks = [][2]string{{lowWatermark, "85%"}, {watermarkPrefix + "high", "90%"}, {watermarkPrefix + "flood_stage", "95%"}}

var watermarkValue = regexp.MustCompile(`^(\d+(?:\.\d+)?)(%|[kmgtp]b|)$`)

// watermark is a share of the disk that is used, or a number of free bytes.
type watermark struct {
	inBytes bool
	// fullness grows as the disk fills.
	fullness float64
}

// parseWatermark does not know a zero, which the server accepts as either kind, or a value with a variable.
func parseWatermark(text string) (w watermark, known bool) {
	parts := watermarkValue.FindStringSubmatch(strings.ToLower(text))
	if parts == nil {
		return w, false
	}
	number, _ := strconv.ParseFloat(parts[1], 64) // the pattern allows only numbers
	switch unit := parts[2]; unit {
	case "":
		w.fullness = number
	case "%":
		w.fullness = number / 100
	default:
		w = watermark{inBytes: true, fullness: -number * float64(int64(1024)<<(10*strings.IndexByte("kmgtp", unit[0])))}
	}
	return w, number > 0
}

// watermarkConflict returns the first two watermarks that the server rejects together, or nil. At its start, the server checks its own
// settings, whatever the cluster's settings say.
func (s *nodeSettings) watermarkConflict() []needs.Fault {
	const rounding = 1e-9
	text := func(w [2]string) string { return cmp.Or(s.values[w[0]].Text, w[1]) }
	for i, later := range watermarks[1:] {
		earlier := watermarks[i]
		first, knownFirst := parseWatermark(text(earlier))
		second, knownSecond := parseWatermark(text(later))
		if !knownFirst || !knownSecond || first.inBytes == second.inBytes && first.fullness <= second.fullness+rounding {
			continue
		}
		if s.values[earlier[0]].Text == "" {
			earlier, later = later, earlier
		}
		at := s.at(earlier[0])
		return []needs.Fault{{Place: at, Fatal: true, Cause: fmt.Sprintf("the server rejects %s while %s is %s", at, later[0], text(later)),
			Advice: "give all three watermarks in percent or all in bytes, so that a filling disk reaches low, high and flood_stage in that order"}}
	}
	return nil
}
