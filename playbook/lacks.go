package playbook

import (
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/internal/expr"
	"github.com/replicante-io/playbooks/record"
)

// The protections that a playbook with earlier defaults may lack. The codes are stable.
const (
	LacksLimit    = "lacks_limit"    // a batch starts regardless of how many nodes are down
	LacksCopies   = "lacks_copies"   // a batch may take every healthy copy of a shard
	LacksLasting  = "lacks_lasting"  // a node that has passed its health check may be down when the run ends
	LacksRecovery = "lacks_recovery" // a node that was not HEALTHY before its batch does not have to recover
	LacksSettle   = "lacks_settle"   // a node passes after a single healthy status check
	LacksEnd      = "lacks_end"      // if a guard times out, the run pauses instead of failing
	LacksNodes    = "lacks_nodes"    // a node whose facts change during the run may be missed by all stages
)

// lacksTexts describes each missing protection, the most dangerous first. Spec.Lacks returns them in this order.
var lacksTexts = []struct{ code, text string }{
	{LacksLimit, "batches open however many nodes are down"},
	{LacksCopies, "a batch may take every healthy copy of a shard"},
	{LacksLasting, "a node that fails after it has passed does not stop the run"},
	{LacksRecovery, "a node that was not HEALTHY before its batch may stay so"},
	{LacksSettle, "a node has passed once it looks healthy, without settle"},
	{LacksEnd, "a guard that is not true in time pauses the run, and does not fail it"},
	{LacksNodes, "a node that changes during the run, such as its role, may be left out"},
}

// Lacks returns the protections that the current defaults would add to this playbook. It returns nothing if the playbook already uses them.
// In each result, Data["stages"] lists the affected stages. To adopt the current defaults, set spec.defaults and apply the playbook again.
func (s *Spec) Lacks() []record.Error { return slices.Clone(s.lacks) }

// KeepDefaults makes p inherit an older defaults version from the stored spec that p replaces. It does nothing if p sets
// spec.defaults itself. An inherited version is stored by omitting the key from p.Document, as old specs do, because the author did
// not choose that version.
func (p *Playbook) KeepDefaults(replaced record.Document) error {
	version, named := replaced["defaults"]
	if p.namesDefaults || p.Spec.IsCampaign() || record.IsCampaign(replaced) || named && version != int64(defaultsFirst) {
		return nil
	}
	delete(p.Document, "defaults")
	spec, err := Load(p.Document)
	if err != nil {
		return err
	}
	// Keep the original warnings. Unlike the warnings from Load, they have line numbers.
	spec.warnings = p.Spec.warnings
	p.Spec = spec
	return nil
}

// lacking records that a stage lacks a protection of the current defaults.
func (w *walk) lacking(code string, stage int) {
	if stages := w.lacks[code]; len(stages) == 0 || stages[len(stages)-1] != stage {
		w.lacks[code] = append(stages, stage)
	}
}

func (w *walk) lacksOf(spec *Spec) []record.Error {
	if w.version != defaultsFirst {
		return nil
	}
	for i := range spec.Stages {
		s := &spec.Stages[i]
		if s.Targets != nil && s.Pick == nil && !s.Always && expr.ReadsChangingFact(s.Targets) {
			w.lacking(LacksNodes, i)
		}
		if s.Health == nil {
			continue
		}
		if s.Health.Check == nil {
			w.lacking(LacksRecovery, i)
		}
		if s.Always {
			continue
		}
		w.lacking(LacksLasting, i)
		if together := spec.TogetherWith(s.Name); len(together) > 0 && together[0] != s.Name {
			continue // if stages run together, limits apply only to the first stage
		}
		if s.MaxUnavailable == nil && s.OnFailure != FailureContinue {
			w.lacking(LacksLimit, i)
		}
		if s.severalAtOnce() {
			w.lacking(LacksCopies, i)
		}
	}
	var lacks []record.Error
	for _, l := range lacksTexts {
		stages := w.lacks[l.code]
		if len(stages) == 0 {
			continue
		}
		names, data := make([]string, len(stages)), make([]any, len(stages))
		for i, stage := range stages {
			names[i], data[i] = spec.Stages[stage].Name, spec.Stages[stage].Name
		}
		where := "stage "
		if len(names) > 1 {
			where = "stages "
		}
		lacks = append(lacks, record.Error{Code: l.code, Message: where + strings.Join(names, ", ") + ": " + l.text, Data: record.Document{"stages": data}})
	}
	return lacks
}

// severalAtOnce reports whether more than one node may be worked on at the same time.
func (s *Stage) severalAtOnce() bool {
	one := Amount{Count: 1}
	return s.Groups != nil && s.Groups.AtOnce != one || slices.ContainsFunc(s.Batch, func(size Amount) bool { return size != one }) ||
		slices.ContainsFunc(s.paces, func(p pace) bool { return p.key == "batch" })
}
