package record

import (
	"cmp"
	"slices"
)

// worstWarnings are the codes of the warnings that come first: a loss of data before a downtime, and a downtime before a risk.
var worstWarnings = []string{CauseSplit, CodeDataLoss, CodePrimaryDown, CodeNoReturn, CodeStrandsReplica, CodeBadStart, CodeBadBoot, CodeLostSlot, CodeDowntime, CodeNoSpareCopy,
	CodeSharedMachine, CodeSharedReboot, CodeRisk}

// SortWarnings puts the worst warnings first. Warnings of the same severity keep their order.
func SortWarnings(warnings []Error) {
	rank := func(w *Error) int {
		if at := slices.Index(worstWarnings, w.Code); at >= 0 {
			return at
		}
		return len(worstWarnings)
	}
	slices.SortStableFunc(warnings, func(a, b Error) int { return cmp.Compare(rank(&a), rank(&b)) })
}
