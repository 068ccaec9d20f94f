import type {JSX} from 'preact'
import {pathWith, read} from '../api/client'
import type {Cluster, List} from '../api/types'
import {count} from '../data/runs'
import {Mark} from '../ui/mark'
import {remarksOf, verdictOf, worstNodes} from './condition'
import {pathOf} from './links'

/** readClusters lists the clusters with their conditions and holds. */
export const readClusters = (): Promise<List<Cluster>> => read('/clusters', {holds: 'true'})

/** Verdict shows the condition of a cluster in a few words. */
export function Verdict({of}: {of: Cluster}): JSX.Element {
  const [like, words] = verdictOf(of)
  return <Mark like={like}>{words}</Mark>
}

/** Health is the verdict with the nodes of the worst problem, or else with what is unknown. */
export function Health({of}: {of: Cluster}): JSX.Element {
  const [[node], total] = worstNodes(of.condition)
  const remarks = total > 1 ? count(total, 'node') : remarksOf(of.condition)
  return (
    <>
      <Verdict of={of} />{' '}
      {total === 1 ? <a href={pathWith(pathOf(of.cluster_id), {node})} title={node}>{node}</a> : remarks && <span class="soft remarks">{remarks}</span>}
    </>
  )
}
