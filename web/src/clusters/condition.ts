import type {Cluster, ClusterFinding, Condition, Node} from '../api/types'
import {count} from '../data/runs'
import {holdsIn, statusOf} from './statuses'

// Puts the condition of a cluster into words. Only the server judges a cluster, and it sends the worst finding first.

/** fold returns the findings that no other finding of the list explains. */
export const fold = (all: ClusterFinding[]): ClusterFinding[] => all.filter(({explained_by}) => !explained_by || !all.some(({id}) => id === explained_by))

/** problemsOf returns the errors and warnings of a condition or a node, without those that others explain. */
export const problemsOf = (of: Pick<Condition, 'findings'> | undefined): ClusterFinding[] => fold(of?.findings?.filter(({severity}) => severity !== 'note') ?? [])

const ranks = ['writes', 'redundancy', 'restart', 'visibility']

/** gravest returns the problem that gives a list of problems its colour: the first error, or else the first warning. */
export const gravest = (problems: ClusterFinding[]): ClusterFinding | undefined => problems.find(({severity}) => severity === 'error') ?? problems[0]

/** harmless is the harm of no problem. It sorts last. */
export const harmless = 2 * ranks.length

/** harmOf returns 0 for the most harmful problems. Errors come before warnings, unless a warning explains why writes are down. */
export const harmOf = (problems: ClusterFinding[]): number =>
  Math.min(harmless, ...problems.map(({rank, severity}) => ranks.indexOf(rank!) + (severity === 'error' || rank === ranks[0] ? 0 : ranks.length)))

/** lookOf returns the state whose icon and colour a finding has. */
export const lookOf = ({severity}: ClusterFinding): string => severity.toUpperCase()

export const isOutage = ({code}: ClusterFinding): boolean => code === 'writes_down'

/** meansOutage reports whether a finding is an outage of writes, or the cause of one. */
export const meansOutage = (finding: ClusterFinding): boolean => isOutage(finding) || Boolean(finding.explains?.includes('writes_down'))

const statusCodes = ['node_unhealthy', 'node_unreachable', 'node_disabled', 'hold_overdue']

/** besideStatus returns the problems of a node, without those that would repeat the status next to them. */
export const besideStatus = (node: Node): ClusterFinding[] =>
  problemsOf({findings: node.findings?.filter(({code}) => !statusCodes.includes(code) && (code !== 'server_down' || statusOf(node) !== 'UNAVAILABLE'))})

/** summaryOf returns the summary of the worst problem, and counts the other kinds. The list must not be empty. */
export function summaryOf(problems: ClusterFinding[]): string {
  const others = new Set(problems.map(({code}) => code)).size - 1
  return problems[0]!.summary + (others ? ` (+${others})` : '')
}

/** verdictOf returns a few words for a cluster, and the state whose icon and colour they have. */
export function verdictOf(cluster: Cluster): [like: string, words: string] {
  const {nodes, condition} = cluster
  const held = holdsIn(cluster).length
  const problems = problemsOf(condition)
  if (nodes === 0) return ['SKIPPED', 'no nodes']
  if (!condition) return ['UNKNOWN', 'unknown']
  if (problems[0]) return [lookOf(gravest(problems)!), summaryOf(problems)]
  if (condition.writes_excused) return ['WAITING', 'writes paused for now']
  if (held) return ['HELD', held.toLocaleString('en') + ' held']
  return condition.excused ? ['WAITING', condition.excused.length.toLocaleString('en') + ' not healthy for now'] : ['HEALTHY', 'all healthy']
}

/** worstNodes names some of the nodes that have the worst kind of problem, and counts all of them. */
export function worstNodes(condition: Condition | undefined): [names: string[], total: number] {
  const worst = problemsOf(condition).filter(({code}, _, all) => code === all[0]!.code)
  const names = [...new Set(worst.flatMap(({nodes = []}) => nodes))]
  return [names, worst.reduce((sum, {more_nodes = 0}) => sum + more_nodes, names.length)]
}

/** remarksOf counts the notes of a cluster without problems, and says what is unknown about it. */
export function remarksOf(condition: Condition | undefined): string {
  if (!condition || problemsOf(condition).length) return ''
  const {findings, unchecked, writes_unknown} = condition
  return [findings && count(findings.length, 'note'), unchecked && 'settings not checked', writes_unknown && 'writes unknown'].filter(Boolean).join(', ')
}

/** findingsOf returns the findings of a node. It has only the summary of a finding that counts the node without naming it. */
export function findingsOf(node: Node, condition: Condition | undefined): ClusterFinding[] {
  const named = condition?.findings?.filter(({nodes}) => !nodes || nodes.includes(node.node_id)) ?? []
  const explained = node.findings?.flatMap((brief) => {
    const same = named.filter(({code, id}) => code === brief.code && id === brief.id)
    return same.length ? same : brief
  })
  return [...new Set(explained)]
}
