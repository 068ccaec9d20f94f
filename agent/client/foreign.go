package client

import (
	"encoding/json"
	"strings"

	"github.com/replicante-io/playbooks/agent/wire"
)

// messageOf extracts the message from a third-party agent's JSON error, or returns "" if the format is unknown. The published SDK
// (replisdk, utils/error) writes error_msg, and adds error_cause if the root cause has a different message.
func messageOf(raw []byte) string {
	var fields map[string]any
	if json.Unmarshal(raw, &fields) != nil {
		return ""
	}
	for _, key := range []string{"error_msg", "message", "error"} {
		message, _ := fields[key].(string)
		if message == "" {
			continue
		}
		if cause, _ := fields["error_cause"].(string); cause != "" && !strings.Contains(message, cause) {
			message += ": " + cause
		}
		return message
	}
	return ""
}

// withMessage adds the code and message fields of a wire.Error to an action's error that has no code. It keeps the other fields.
func withMessage(raw json.RawMessage) json.RawMessage {
	message := messageOf(raw)
	if message == "" {
		return raw
	}
	var fields map[string]json.RawMessage
	if json.Unmarshal(raw, &fields) != nil || fields["code"] != nil {
		return raw
	}
	fields["code"], _ = json.Marshal(wire.CodeFailed)
	fields["message"], _ = json.Marshal(message)
	complete, err := json.Marshal(fields)
	if err != nil {
		return raw
	}
	return complete
}
