package policy_test

import (
	"fmt"
	"math/rand/v2"
	"strings"

	"pgregory.net/rapid"
)

// dice makes uniformly random choices. Rapid prefers the first choices, which would leave most combinations of a long list untried.
type dice struct{ *rand.Rand }

func newDice(t *rapid.T) dice {
	var seed uint64
	for range 8 {
		seed = seed*1099511628211 + rapid.Uint64().Draw(t, "seed")
	}
	return dice{rand.New(rand.NewPCG(seed, 0))}
}

func (d dice) chance(percent int) bool { return d.IntN(100) < percent }

func oneOf[T any](d dice, choices ...T) T { return choices[d.IntN(len(choices))] }

// key returns an entry of a YAML flow mapping with the given probability, and otherwise "".
func (d dice) key(percent int, name string, values ...string) string {
	if !d.chance(percent) {
		return ""
	}
	return ", " + name + ": " + oneOf(d, values...)
}

// expression returns an entry with an expression, or "". Sometimes the expression fails, or needs a fact that nodes lack.
func (d dice) expression(percent int, name string, texts ...string) string {
	if d.chance(8) {
		texts = []string{`1 / params.zero > 0`, `6 / node.attributes.rack > 1`, `node.attributes.absent == 1`, `node.store_version == "1"`}
	}
	return d.key(percent, name, "'"+oneOf(d, texts...)+"'")
}

var wideApprovals = []string{"required", "{timeout: 1m}", "{message: 'lag ${params.lag}', timeout: 20s, on_timeout: approve}", "{message: '${1 / params.zero}'}"}

// wideSpec draws a playbook from the whole language.
func wideSpec(t *rapid.T) string {
	d := newDice(t)
	var b strings.Builder
	b.WriteString("  params: [{name: lag, type: int}, {name: zero, type: int}, {name: text, type: string},\n" +
		"    {name: size, type: int, min: 1, max: 4, required: true}, {name: rest, type: duration, min: 0s, max: 20s, required: true}]\n")
	stages := oneOf(d, 1, 1, 2, 2, 3)
	together := stages > 1 && d.chance(30)
	for _, key := range []string{
		d.key(12, oneOf(d, "approval", "confirmation"), wideApprovals...),
		d.key(15, "timeout", "30s", "4m"),
		d.key(35, "maintenance", d.maintenance()),
		d.key(10, "windows", "[{cron: '*/3 * * * *', for: 1m}]", "[{cron: '1 * * * *', for: 5m}]"),
		d.key(70, "membership", "{added: "+oneOf(d, "include", "include", "include", "ignore", "pause", "fail")+
			d.key(80, "removed", "ignore", "ignore", "fail")+d.key(50, "grace", "10s")+"}"),
	} {
		if key != "" {
			fmt.Fprintf(&b, "  %s\n", strings.TrimPrefix(key, ", "))
		}
	}
	if together {
		b.WriteString("  together: [[s0, s1]]\n")
	}
	b.WriteString("  stages:\n")
	for i := range stages {
		health, failure := d.health(), oneOf(d, "abort", "abort", "continue", "pause", "rollback", "rollback_run")
		fmt.Fprintf(&b, "    - {name: s%d, on_failure: %s%s%s", i, failure, health, d.batching(i > 0))
		if !together || i != 1 {
			b.WriteString(d.key(10, oneOf(d, "approval", "confirmation"), wideApprovals...))
			if health != withoutHealth {
				b.WriteString(d.key(20, "min_healthy_copies", "1", "2", "3"))
			}
		}
		b.WriteString(d.key(15, "pick", "1", "2", "{count: 3, at_least: 1}") + d.limits())
		if strings.HasPrefix(failure, "rollback") || d.chance(30) {
			b.WriteString(",\n       rollback: " + d.steps("u", health, true))
		}
		b.WriteString(",\n       steps: " + d.steps("t", health, i > 0) + "}\n")
	}
	for i := range oneOf(d, 0, 0, 0, 1, 1, 2) {
		health := d.health()
		fmt.Fprintf(&b, "    - {name: z%d, always: true%s%s%s,\n       steps: %s}\n", i, d.key(40, "on_failure", "continue"), health, d.batching(true), d.steps("c", health, true))
	}
	return b.String()
}

func (d dice) maintenance() string {
	pick := d.key(70, "pick", "1", "1", "2")
	return "{enter: {steps: [{name: a, action: x/enter, timeout: 20s" + d.expression(60, "wait_for", `nodes.all(n, n.attributes.paused)`) + "}]" + pick +
		"}, exit: {steps: [{name: a, action: x/exit, timeout: 20s" + d.key(20, "retry", "{attempts: 2}") + d.expression(10, "when", `node.attributes.paused`) + "}" +
		oneOf(d, "", "", `, {name: b, timeout: 20s, wait_for: '!node.attributes.paused'}`) + "]" + pick + "}}"
}

const withoutHealth = ", health: none"

func (d dice) health() string {
	switch d.IntN(10) {
	case 0, 1:
		return withoutHealth
	case 2:
		return ""
	case 3:
		return ", health: " + namedGate
	}
	return ", health: {timeout: " + oneOf(d, "30s", "90s") + d.key(60, "settle", "0s", "0s", "10s", "'${params.rest}'") + d.key(20, "interval", "7s") +
		d.expression(35, "check", `node.shards.all(s, s.lag.value <= params.lag)`, `nodes.all(n, n.status == "HEALTHY")`, `node.status != "UNHEALTHY"`, `node.role != "x"`) + "}"
}

// batching draws the targets and batches of a stage. If the argument results is true, expressions may read the results of the first step.
func (d dice) batching(results bool) string {
	targets := []string{`node.role == "PRIMARY"`, `node.role != "PRIMARY"`, `node.role == "SECONDARY"`, `node.status == "HEALTHY"`, `node.id != "node-2"`,
		`nodes.exists(n, n.id != node.id && n.status == "HEALTHY")`}
	orders := []string{`node.role == "PRIMARY"`, `[node.role == "PRIMARY", node.attributes.zone]`, `node.attributes.rack`, `node.id != "node-3"`,
		`node.shards[0].lag.value`, `nodes.filter(n, n.status == node.status).size()`}
	groups := []string{`node.attributes.zone`, `node.attributes.zone`, `node.attributes.rack`, `node.role`, `node.id < "node-3"`}
	if results {
		const took = `node.id in results.s0.t0`
		targets, orders, groups = append(targets, took, `results.s0.t0[node.id].state == "DONE"`), append(orders, took), append(groups, took)
	}
	if d.chance(4) {
		orders = []string{`node.attributes.mixed`}
		groups = orders
	}
	return d.expression(35, "targets", targets...) + d.expression(35, "order_by", orders...) +
		d.key(30, "groups", "{at_once: "+oneOf(d, "1", "2", "'100%'")+d.expression(100, "by", groups...)+"}") +
		d.key(60, "batch", "2", "3", "[1, '50%']", "'100%'", "[1, '${params.size}']") + d.key(45, "max_failures", "1", "2", "'40%'") +
		d.key(20, "batch_pause", "7s", "40s", "'${params.rest}'") + d.key(50, "allow_empty", "true")
}

func (d dice) limits() string {
	check := oneOf(d, `'nodes.all(n, n.status == "HEALTHY")'`, `'nodes.exists(n, n.role == "PRIMARY")'`, `'nodes.all(n, 6 / n.attributes.rack > 0)'`,
		`{lag: 'nodes.all(n, n.shards.all(s, s.lag.value <= params.lag))', param: 'params.lag > 0'}`)
	return d.key(20, "max_unavailable", "1", "2", "'40%'") + d.key(15, "guard", "{timeout: 1m, check: "+check+d.key(50, "on_timeout", "pause")+"}")
}

const allResults = `{all: '${results.s0.t0}'}`

func (d dice) steps(prefix, health string, results bool) string {
	unknown := []string{"retry"}
	if health != withoutHealth {
		unknown = append(unknown, "health")
	}
	var steps []string
	for i := range oneOf(d, 1, 1, 2, 2, 3) {
		if d.chance(8) {
			steps = append(steps, fmt.Sprintf("{name: %s%d, sleep: %s%s}", prefix, i, oneOf(d, "3s", "2m"), d.key(20, "always", "true")+d.expression(20, "when", `node.role == "PRIMARY"`)))
			continue
		}
		if i > 0 && d.chance(10) {
			steps = append(steps, fmt.Sprintf(`{name: %s%d, timeout: 1m, wait_for: 'node.status == "HEALTHY"'%s}`, prefix, i, d.key(20, "always", "true")))
			continue
		}
		whens := []string{`node.role == "PRIMARY"`, `node.id != "node-1"`, `nodes.size() > 2`}
		args := []string{`{text: '${params.text}'}`, `{password: "${secret('admin')}", id: '${node.id}'}`, `{role: '${node.role}'}`, `{share: '${6 / node.attributes.rack}'}`}
		if results || i > 0 {
			whens = append(whens, `node.id in results.s0.t0 && !has(results.s0.t0[node.id].error)`)
			args = append(args, `{bytes: '${results.s0.t0[node.id].payload.bytes}'}`, allResults)
		}
		waitFor := oneOf(d, d.key(20, "wait_for", "restart", "reboot"),
			d.expression(20, "wait_for", `node.store_version != before.store_version`, `nodes.exists(n, n.role == "PRIMARY")`))
		steps = append(steps, fmt.Sprintf("{name: %s%d, timeout: 1m, action: %s", prefix, i, oneOf(d, "x/t", "x/t", "x/restart", "x/restart", "x/reboot", "agent.replicante.io/test.success"))+
			d.expression(15, "when", whens...)+d.key(25, "args", args...)+waitFor+d.key(50, "on_unknown", unknown...)+
			d.key(10, "expect", "'result.payload.bytes > 0'", "'6 / result.payload.bytes > 0'", "'result.exit_code in [0, 1]'")+
			d.key(25, "always", "true")+d.key(20, "lost_after", "10s", "2m")+
			d.key(35, "retry", "{attempts: 2, backoff: 0s}", "{attempts: 4, backoff: 3s, max_backoff: 5s}")+"}")
	}
	return "[" + strings.Join(steps, ", ") + "]"
}
