package text

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// limitText lists the nodes that count towards the limit on unavailable nodes.
func limitText(v values) string {
	named, _ := v["named"].([]any)
	how := "down"
	for _, item := range named {
		if one, _ := item.(map[string]any); values(one).text("status") == "" { // the node is healthy, but a run is working on it
			how = "out of service"
		}
	}
	is := "are"
	if v.number("out") == 1 {
		is = "is"
	}
	most := fmt.Sprintf("at most %d of %s may be out", v.number("max_unavailable"), Plural(v.number("nodes"), "node"))
	if v[clusterRule] == true {
		most = "in this cluster, " + most
	} else if v["default"] == true {
		most = fmt.Sprintf("at most %d%s may be down", v.number("max_unavailable"), optional(" of group ", v.text("group")))
	}
	return fmt.Sprintf("%s %s %s, so no other node may be taken out of service (%s)", v.first("named", v.number("out"), ", ", outText), is, how, most)
}

// copiesText says which shard keeps a node from being taken out of service, and which of its copies are missing.
func copiesText(v values) string {
	text := fmt.Sprintf("%s has %d of %d copies healthy and needs %d", shardText(v), v.number("healthy"), v.number("copies"), v.number("needed"))
	if node := v.text("next"); node != "" {
		text += ", so " + node + " may not be taken out of service"
	}
	named, _ := v["named"].([]any)
	return text + optional("; missing: ", v.first("named", int64(len(named)), ", ", outText))
}

// shardText names a shard. A shard without an ID stands for the whole cluster.
func shardText(v values) string {
	if v.text("shard") == "" {
		return "the cluster"
	}
	return "shard " + v.text("shard")
}

// failoverText says which primary has to be replaced first, and why.
func failoverText(v values) string {
	state := "is down"
	if mayBeUp(v) {
		state = "may be up or down"
	}
	text := v.text("primary") + ", the primary of " + shardText(v) + ", " + state + " (" + v.text("status") + optional(": ", Shorten(v.text("status_reason"))) +
		") and no other node has its role yet; "
	if v.text("next") == v.text("primary") {
		text += "it is left alone, because starting it before its failover can lose writes"
	} else {
		text += v.text("next") + " stays in service, because the failover needs it"
	}
	if at, err := time.Parse(time.RFC3339Nano, v.text("goes_on_ts")); err == nil {
		text += "; without a failover the run goes on at " + Time(at)
	}
	return text
}

func unsafeText(v values) string {
	return "node " + v.text("next") + " objects to a stop: " + strconv.Quote(v.text("why"))
}

// heldText returns the message prefix for a wait that blocks a step of an open batch, and "" for other waits.
func heldText(v values) string {
	if v.text("step") == "" {
		return ""
	}
	return "step " + v.text("step") + " on node " + v.text("next") + " is blocked: "
}

// outText names a node that is out of service, with the reason.
func outText(out values) string {
	var why []string
	if out["disabled"] == true {
		why = append(why, "disabled")
	} else if restartedHealthy(out) {
		why = append(why, "it has started again, and has not settled")
	} else if status := out.text("status"); status != "" {
		why = append(why, status+optional(": ", Shorten(out.text("status_reason"))))
	}
	switch {
	case out["unsettled"] == true:
		why = append(why, "an action of run "+out.text("run")+" may still be running")
	case out.text("run") != "":
		why = append(why, "run "+out.text("run")+" has it locked for a batch")
	}
	if len(why) == 0 {
		return out.text("node")
	}
	return out.text("node") + " (" + strings.Join(why, "; ") + ")"
}

// limitWaitText describes a wait until fewer nodes are out of service, or until more copies are healthy.
func limitWaitText(w *record.Wait, v values) string {
	text := heldText(v) + Error(&record.Error{Code: v.text("code"), Data: w.Data})
	// The wait has no deadline if the run is waiting only for batches in progress, because those batches end by themselves.
	if w.Until == nil {
		return text + "; the run continues by itself once that has changed"
	}
	if v.text("goes_on_ts") != "" {
		return text
	}
	text += until(w)
	if v.text("on_timeout") != "" {
		text += ", then the run " + onTimeoutText(v)
	}
	return text + unlimitedText(v) + ruleText(v)
}

// limitTimeoutText explains why a run paused or failed after waiting for the limit.
func limitTimeoutText(v values) string {
	why, _ := v["why"].(map[string]any)
	data, _ := why["data"].(map[string]any)
	text := "stage " + v.text("stage") + " has waited for " + v.text("timeout") + optional(": ", v.nested("why"))
	if v.text("on_timeout") == string(playbook.TimeoutPause) {
		text += "; after a resume it waits again"
	}
	return text + unlimitedText(data) + ruleText(data)
}

// unlimitedText tells the playbook's author how to switch off the default limit, in case the steps take no node out of service.
func unlimitedText(v values) string {
	if v["default"] != true || v["restarts"] == true {
		return ""
	}
	return "; if the steps take nothing out of service, write health: none"
}

func onTimeoutText(v values) string {
	if v.text("on_timeout") == string(playbook.TimeoutPause) {
		return "pauses"
	}
	return "fails"
}
