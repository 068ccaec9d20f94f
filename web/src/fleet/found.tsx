import type {JSX} from 'preact'
import {pathWith} from '../api/client'
import type {Cluster, ClusterFinding} from '../api/types'
import {problemsOf} from '../clusters/condition'
import {Worst} from '../clusters/findings'
import {pathOf} from '../clusters/links'
import {useMaySomewhere} from '../data/rights'
import {Table} from '../ui/table'

const playbook = 'builtin.restart'

export interface Found {
  cluster: string
  finding: ClusterFinding
}

/** findingsWith returns the errors and warnings whose summary contains a text. */
export function findingsWith(text: string, clusters: Cluster[]): Found[] {
  const wanted = text.trim().toLowerCase()
  if (!wanted) return []
  return clusters.flatMap(({cluster_id: cluster, condition}) => problemsOf(condition).flatMap((finding) => (finding.summary?.toLowerCase().includes(wanted) ? {cluster, finding} : [])))
}

/** FoundFindings lists findings with their nodes. A finding about the next restart links to the plan of that restart. */
export function FoundFindings({of}: {of: Found[]}): JSX.Element {
  const may = useMaySomewhere({permission: 'start', playbook})
  return (
    <section id="found">
      <h2>Findings that match</h2>
      <Table
        label="Findings that match"
        rows={of}
        id={({cluster, finding}) => cluster + ' ' + finding.id}
        columns={[
          {name: 'Cluster', cell: ({cluster}) => <a href={pathOf(cluster)}>{cluster}</a>},
          {name: 'Finding', cell: ({finding}) => <Worst of={[finding]} />},
          {name: 'Nodes', cell: (found) => <Nodes {...found} />, grows: true},
          {name: 'Plan', cell: ({cluster, finding: {rank, nodes, more_nodes}}) => may && rank === 'restart' && (
            <a class="button" href={pathWith('/start', {playbook, cluster, nodes: more_nodes ? undefined : nodes?.join()})}>Plan the restart</a>
          )},
        ]}
      />
    </section>
  )
}

function Nodes({cluster, finding: {nodes = [], more_nodes, summary}}: Found): JSX.Element {
  return (
    <>
      {nodes.map((node, i) => (
        <span key={node}>
          {i > 0 && ', '}
          <a class="in-text" href={pathWith(pathOf(cluster), {node})}>{node}</a>
        </span>
      ))}{' '}
      {more_nodes && <a class="in-text" href={pathWith(pathOf(cluster), {find: summary})}>and {more_nodes} more</a>}
    </>
  )
}
