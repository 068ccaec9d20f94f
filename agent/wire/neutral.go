package wire

import (
	"encoding/json"
	"strings"
)

// The node statuses, as the control plane and probes spell them.
const (
	StatusHealthy      = "HEALTHY"
	StatusUnhealthy    = "UNHEALTHY"
	StatusUnavailable  = "UNAVAILABLE"
	StatusJoining      = "JOINING"
	StatusLeaving      = "LEAVING"
	StatusNotInCluster = "NOT_IN_CLUSTER"
	StatusUnknown      = "UNKNOWN"
)

// ParseStatus converts a node status from the form of the published agent API. For UNKNOWN it also returns the reason. An
// unrecognized status becomes UNKNOWN, because third-party and newer agents may have more statuses.
func ParseStatus(published json.RawMessage) (status, reason string) {
	variant, detail := parseEnum(published)
	switch variant {
	case StatusHealthy, StatusUnhealthy, StatusUnavailable, StatusNotInCluster, StatusJoining, StatusLeaving:
		return variant, ""
	case "JOINING_CLUSTER":
		return StatusJoining, ""
	case "LEAVING_CLUSTER":
		return StatusLeaving, ""
	case StatusUnknown:
		return StatusUnknown, detail
	case "":
		return StatusUnknown, "the agent reported no status"
	default:
		return StatusUnknown, "the agent reported an unknown status: " + variant
	}
}

// FormatStatus converts a status to the form of the published agent API. reason is used only for UNKNOWN.
func FormatStatus(status, reason string) json.RawMessage {
	switch status {
	case StatusJoining:
		return quote("JOINING_CLUSTER")
	case StatusLeaving:
		return quote("LEAVING_CLUSTER")
	case StatusUnknown:
		return formatEnum(StatusUnknown, reason)
	default:
		return quote(status)
	}
}

// ParseRole converts a shard role from the form of the published agent API. It returns PRIMARY, SECONDARY, RECOVERING, a custom
// role, or "" if there is no role.
func ParseRole(published json.RawMessage) string {
	variant, detail := parseEnum(published)
	switch variant {
	case "Primary", "Secondary", "Recovering":
		return strings.ToUpper(variant)
	case "Other":
		return detail
	default:
		return variant
	}
}

// FormatRole converts a role to the form of the published agent API.
func FormatRole(role string) json.RawMessage {
	switch role {
	case "PRIMARY":
		return quote("Primary")
	case "SECONDARY":
		return quote("Secondary")
	case "RECOVERING":
		return quote("Recovering")
	default:
		return formatEnum("Other", role)
	}
}

// NodeRole returns the common role of a node's shards, or "" if their roles differ or there are no shards.
func NodeRole(shards []Shard) string {
	role := ""
	for i := range shards {
		this := ParseRole(shards[i].Role)
		if i > 0 && this != role {
			return ""
		}
		role = this
	}
	return role
}

// ParseUnit converts a unit from the form of the published agent API. It returns "seconds", "milliseconds" or a custom unit.
func ParseUnit(published json.RawMessage) string {
	variant, detail := parseEnum(published)
	if variant == "unit" && detail != "" {
		return detail
	}
	return variant
}

// FormatUnit converts a unit to the form of the published agent API.
func FormatUnit(unit string) json.RawMessage {
	if unit == "seconds" || unit == "milliseconds" {
		return quote(unit)
	}
	return formatEnum("unit", unit)
}

// parseEnum decodes an enum in the format of Rust's serde: "Variant" or {"Variant": detail}.
func parseEnum(raw json.RawMessage) (variant, detail string) {
	if json.Unmarshal(raw, &variant) == nil {
		return variant, ""
	}
	var tagged map[string]json.RawMessage
	if json.Unmarshal(raw, &tagged) != nil || len(tagged) != 1 {
		return "", ""
	}
	for tag, value := range tagged {
		variant = tag
		if json.Unmarshal(value, &detail) != nil {
			detail = string(value)
		}
	}
	return variant, detail
}

func formatEnum(variant, detail string) json.RawMessage {
	raw, _ := json.Marshal(map[string]string{variant: detail})
	return raw
}

func quote(text string) json.RawMessage {
	raw, _ := json.Marshal(text)
	return raw
}
