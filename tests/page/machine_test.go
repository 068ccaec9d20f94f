//go:build integration

package page_test

import (
	"testing"

	"github.com/replicante-io/playbooks/record"
)

func TestThePlanTheRunAndTheNodeShowWhatElseIsOnTheMachine(t *testing.T) {
	t.Parallel()
	beside := func(cluster, node string) *record.Upkeep {
		return &record.Upkeep{Driver: "redis", Neighbours: []record.Neighbour{{Cluster: cluster, Node: node, Actions: []string{record.ActionPrefix + "test.success"}}}}
	}
	in, _ := installWith(t, []simulated{{cluster: "orders", name: "db-1", upkeep: beside("dcs", "etcd-1")}, {cluster: "dcs", name: "etcd-1", upkeep: beside("orders", "db-1")}})
	in.applyText(`{apiVersion: replicante.io/v1, kind: Playbook, metadata: {name: work}, spec: {
  stages: [{name: all, health: {settle: 0s}, steps: [{name: work, action: agent.replicante.io/test.success}]}]}}`)
	tab := openTab(t, openBrowser(t), in.link())
	tab.move("/clusters/orders?node=db-1")
	tab.awaitIn("aside", "same machine dcs/etcd-1")

	tab.move("/start?playbook=work&cluster=orders")
	tab.awaitIn(".planned-batches", "which also stops dcs/etcd-1")
	tab.checkRunScreen("machine-plan")
	tab.click("Start this run")
	tab.awaitIn("dialog", "Start work?")
	tab.click("Start")
	tab.awaitText("DONE")
	tab.move(eval[string](tab, "location.pathname") + "?node=db-1")
	tab.awaitIn("aside", "also has dcs/etcd-1")
	tab.checkRunScreen("machine-run")
	tab.click("dcs/etcd-1")
	tab.awaitText("hold of etcd-1")
}
