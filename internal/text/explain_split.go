package text

import (
	"strings"

	"github.com/replicante-io/playbooks/record"
)

// Splits returns a warning for each split shard among the nodes of one cluster.
func Splits(nodes []record.Node) (warnings []record.Error) {
	for _, warning := range record.SplitWarnings(record.SplitsAmong(nodes)) {
		if warning.Data["silent"] != "" {
			warning.Data["cluster"] = nodes[0].ClusterID
		}
		warnings = append(warnings, *ForError(&warning))
	}
	return warnings
}

// sidesText says which nodes take writes, as in "on db-1 and db-2, and separately on db-3".
func sidesText(v values) string {
	var sides []string
	for _, side := range v.objects("sides") {
		sides = append(sides, "on "+side.names("nodes", side.number("count")))
	}
	return strings.Join(sides, ", and separately ")
}

func explainSplit(v values) draft {
	v = v.with("Shard", shardText(v)).with("Sides", sidesText(v))
	if v["unsettled"] == true {
		return v.headline("the nodes disagree on who takes the writes of {Shard}").
			cause("The agents report writes {Sides}.", "After a change of roles, that is normal for a few seconds.")
	}
	choice := "Node {stray} is on the smaller side. Unless its data must survive, hold it, and save the writes that only it has."
	if v["tie"] == true {
		choice = "Decide which side survives. Hold the node of the other side, and save the writes that only it has."
	}
	d := v.headline("{Shard} is split").cause("It takes writes {Sides}.", "The sides do not receive each other's writes.")
	if v.text("silent") != "" {
		return d.cause("Node {silent} no longer reports its state, so its server may still take writes.").silent().
			advice("Check the agent on {silent}. If that node's server is stopped and stays stopped, disable the node.")
	}
	return d.advice("Send all clients to one side.", choice, "{repair}")
}

// silent adds the age of a danger that a node no longer reports, and the command that ends that danger.
func (d draft) silent() draft {
	if since, now := d.data.time("silent_ts"), d.data.time("Now"); since != nil && now != nil {
		d.data = d.data.with("SilentFor", Age(*since, *now))
	}
	return d.cause("It has been silent for {SilentFor}, since {silent_ts}.", when(d.data["SilentFor"] == nil, "It has been silent since {silent_ts}.")).
		command(when(d.data.text("cluster") != "", "replictl node disable {silent} -c {cluster} --reason WHY"))
}
