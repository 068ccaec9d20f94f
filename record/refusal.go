package record

import (
	"maps"
	"slices"
)

// RejectForAll returns a rejection with the code and the data of the first reason. It lists further reasons under the key "also".
func RejectForAll(reasons []Error) *RejectedError {
	rejected := &RejectedError{Code: reasons[0].Code, Data: maps.Clone(reasons[0].Data)}
	var also []any
	for _, reason := range reasons[1:] {
		also = append(also, map[string]any{"code": reason.Code, "data": map[string]any(reason.Data)})
	}
	if also != nil {
		rejected.Data["also"] = also
	}
	return rejected
}

// Reasons returns the reasons that were given to RejectForAll. Any other rejection is its own only reason.
func (e *RejectedError) Reasons() []Error {
	reasons := []Error{{Code: e.Code, Data: maps.Clone(e.Data)}}
	delete(reasons[0].Data, "also")
	also, _ := e.Data["also"].([]any)
	for _, item := range also {
		reason, _ := item.(map[string]any)
		code, _ := reason["code"].(string)
		data, _ := reason["data"].(map[string]any)
		reasons = append(reasons, Error{Code: code, Data: data})
	}
	return reasons
}

// Codes returns each code among the reasons once.
func (e *RejectedError) Codes() (codes []string) {
	for _, reason := range e.Reasons() {
		if !slices.Contains(codes, reason.Code) {
			codes = append(codes, reason.Code)
		}
	}
	return codes
}

// OverridesFor returns the rules to override after a rejection with these codes. It returns nil if no override would lift them all.
func OverridesFor(codes []string) (rules []Rule) {
	for _, code := range codes {
		if !slices.Contains(Rules, Rule(code)) {
			return nil
		}
		rules = append(rules, Rule(code))
	}
	return rules
}
