package kafka

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/needs"
	"github.com/replicante-io/playbooks/record"
)

// This file judges the settings of the next start that Kafka rejects, or that must agree with its data or with the other members.

const (
	voterIDs   = "the IDs in controller.quorum.voters"
	brokerRole = "the role broker"
)

var agreements = []driver.Agreement{
	{Kind: record.HarmAgainstData, Settings: []string{"node.id"}, Effect: "Kafka would reject its data directories", Way: "add a new node with that ID instead"},
	{Kind: record.HarmAgainstData, Settings: []string{brokerRole}, Effect: "its partitions would lose a replica", Way: "move the partitions to other brokers first"},
	{Kind: record.HarmAgainstMembers, Settings: []string{voterIDs}, Effect: "it would count another quorum than the controllers",
		Way: "only a dynamic quorum can change its voters while it runs"},
}

// judgeEdit compares an edited file with the running server. It judges nothing that the server does not describe.
func (k *kafka) judgeEdit(ctx context.Context, p *driver.Prediction, l *needs.List, next properties, facts driver.Facts) {
	n, configs, _ := k.describeOwn(ctx) // Predict has named the edit as not checked
	running := map[string]string{}
	for _, c := range configs {
		if c.Value != nil {
			running[c.Name] = *c.Value
		}
		if own, set := next[c.Name]; set && own.text != unknownText && !fitsType(own.text, c.ConfigType) {
			l.Faults = append(l.Faults, needs.Fault{Place: own.at, Fatal: true, Cause: "Kafka rejects the value of " + own.at.String(),
				Advice: "correct it, and put a comment on a line of its own"})
		}
	}
	if len(running) == 0 {
		return
	}
	compare := func(name, before, after string, own property) {
		if own.text != "" && own.text != unknownText && before != "" && before != after {
			p.Changes = append(p.Changes, record.SettingChange{Name: name, Before: before, After: after, File: own.at.File, Line: own.at.Line})
		}
	}
	if id, err := strconv.Atoi(next["node.id"].text); err == nil {
		compare("node.id", strconv.Itoa(int(n.ID)), strconv.Itoa(id), next["node.id"])
	}
	voters := next["controller.quorum.voters"]
	compare(voterIDs, strings.Join(idsOf(property{text: running["controller.quorum.voters"]}), ","), strings.Join(idsOf(voters), ","), voters)
	if roles := next["process.roles"]; n.Broker && !slices.Contains(roles.items(), "broker") {
		if held, _, _ := readPartitions(ctx, k.own(), n.ID); len(held) > 0 {
			compare(brokerRole, "true", "false", roles)
		}
	}
	p.JudgeAgreements(facts, agreements...)
}

func fitsType(text string, kind kmsg.ConfigType) bool {
	var err error
	switch kind {
	case kmsg.ConfigTypeBoolean:
		return strings.EqualFold(text, "true") || strings.EqualFold(text, "false")
	case kmsg.ConfigTypeShort:
		_, err = strconv.ParseInt(text, 10, 16)
	case kmsg.ConfigTypeInt:
		_, err = strconv.ParseInt(text, 10, 32)
	case kmsg.ConfigTypeLong:
		_, err = strconv.ParseInt(text, 10, 64)
	}
	return err == nil
}

// idsOf returns the sorted IDs in a list of voters. Their addresses may change node by node.
func idsOf(voters property) []string {
	ids := map[string]bool{}
	for _, voter := range voters.items() {
		id, _, _ := strings.Cut(voter, "@")
		ids[id] = true
	}
	return slices.Sorted(maps.Keys(ids))
}

// listenerNames returns the names in a list of listeners, or in the map of their protocols.
func listenerNames(list property) (names []string) {
	for _, item := range list.items() {
		name, _, _ := strings.Cut(item, ":")
		names = append(names, strings.ToUpper(name))
	}
	return names
}

// conflicts returns the settings that Kafka rejects together.
func (all properties) conflicts() (faults []needs.Fault) {
	reject := func(name, why string) {
		faults = append(faults, needs.Fault{Place: all[name].at, Fatal: true, Cause: "Kafka rejects " + all[name].at.String() + ", because " + why, Advice: "correct one of them"})
	}
	known := func(names ...string) bool {
		return !slices.ContainsFunc(names, func(name string) bool { return all[name].text == "" || all[name].text == unknownText })
	}
	if known("process.roles", "node.id", "controller.quorum.voters") &&
		slices.Contains(all["process.roles"].items(), "controller") != slices.Contains(idsOf(all["controller.quorum.voters"]), all["node.id"].text) {
		reject("process.roles", "exactly the controllers must be in controller.quorum.voters")
	}
	if known("inter.broker.listener.name", "security.inter.broker.protocol") {
		reject("security.inter.broker.protocol", "inter.broker.listener.name is set too")
	}
	if known("inter.broker.listener.name", "advertised.listeners") && slices.Contains(all["process.roles"].items(), "broker") &&
		!slices.Contains(listenerNames(all["advertised.listeners"]), strings.ToUpper(all["inter.broker.listener.name"].text)) {
		reject("inter.broker.listener.name", "advertised.listeners lacks that listener")
	}
	if strings.Contains(all["advertised.listeners"].text, "://0.0.0.0:") {
		reject("advertised.listeners", "clients cannot connect to 0.0.0.0")
	}
	mapped := listenerNames(all["listener.security.protocol.map"])
	if len(mapped) > 0 && slices.ContainsFunc(listenerNames(all["listeners"]), func(name string) bool { return !slices.Contains(mapped, name) }) {
		reject("listeners", "listener.security.protocol.map lacks one of its listeners")
	}
	return faults
}
