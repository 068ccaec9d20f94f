package record

import "cmp"

// The data of an error, a wait or a finding has a reason as a message under a key such as "why". These suffixes make the keys of its parts.
const (
	AdviceSuffix = "_advice"
	// PartsSuffix makes the key of an object with "key", "subject", "cause" and "logged". It is absent if the agent has sent only a sentence.
	PartsSuffix = "_parts"
)

// WithNodeReason stores a reason in place, and returns d. Document.NodeReason reads it back.
func (d Document) WithNodeReason(key string, r NodeReason) Document {
	if r.Key == ReasonOlderAgentMessage {
		return d.WithReason(key, r.String(), nil)
	}
	d.WithReason(key, r.String(), new(r.Parts()))
	if r.Key != ReasonOlderAgent {
		parts := map[string]any{"key": string(r.Key), "cause": r.Cause}
		for name, value := range map[string]string{"subject": r.Subject, "logged": r.Logged} {
			if value != "" {
				parts[name] = value
			}
		}
		d[key+PartsSuffix] = parts
	}
	return d
}

// NodeReason returns the key, the subject and the texts of the reason that is stored under a key, by any version.
func (d Document) NodeReason(key string) NodeReason {
	text := func(of map[string]any, name string) string {
		value, _ := of[name].(string)
		return value
	}
	parts, stored := d[key+PartsSuffix].(map[string]any)
	if !stored {
		advice, sent := d[key+AdviceSuffix].(string)
		return messageReason(text(d, key), advice, sent)
	}
	return NodeReason{Key: ReasonKey(text(parts, "key")), Subject: text(parts, "subject"), Cause: text(parts, "cause"), Logged: text(parts, "logged"),
		Advice: text(d, key+AdviceSuffix)}
}

// AsReason returns the reason that a caveat was made from, without its members.
func (c *Caveat) AsReason() NodeReason {
	r := sentenceReason(ReasonMustNotStop, c.Message, c.Reason)
	if c.Key != "" && c.Reason != nil {
		r.Key, r.Subject, r.Cause, r.Advice = c.Key, c.Subject, c.Reason.Cause, c.Reason.Advice
	}
	r.Obstacle, r.Actions = ObstacleKind(c.Code), c.Actions
	if c.Offline {
		r.Obstacle = ObstacleOffline
	}
	r.Obstacle = cmp.Or(r.Obstacle, ObstacleRisk)
	return r
}
