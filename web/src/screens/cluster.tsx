import type {JSX} from 'preact'
import {useMemo, useState} from 'preact/hooks'
import {problemFrom, read} from '../api/client'
import type {ClusterDocument, Condition, PictureNode} from '../api/types'
import {isOutage} from '../clusters/condition'
import {ClusterDifferences} from '../clusters/differences'
import {ClusterCondition} from '../clusters/findings'
import {ClusterHistory} from '../clusters/history'
import {LabelLinks, pathOf, pathOfNode} from '../clusters/links'
import {NodePanel} from '../clusters/node_panel'
import {NodeTable} from '../clusters/node_table'
import {Drawing, usePicture} from '../clusters/picture'
import {hasRules, Rules} from '../clusters/rules'
import {RunLine} from '../clusters/run_in_picture'
import {useAll} from '../data/all'
import {useLoaded} from '../data/load'
import {InviteButton} from '../fleet/invite'
import {StartLink} from '../playbooks/start_link'
import {query, setQuery} from '../router'
import {OpenOutages} from '../run/writes'
import {Banner} from '../ui/banner'
import {Missed} from '../ui/missed'
import {WithPanel} from '../ui/panel'
import {Problems} from '../ui/problems'
import {isLong} from '../ui/table'
import {Tabs, viewOf} from '../ui/tabs'
import {Time} from '../ui/time'
import type {Screen} from './screen'

const views = [['', 'Overview'], ['history', 'History'], ['differences', 'Differences']] as const

function ClusterScreen({named}: {named: Record<string, string>}): JSX.Element {
  const cluster = named.cluster!
  const all = useAll<PictureNode>(pathOf(cluster) + '/nodes')
  const described = useLoaded('document of ' + cluster, () => readDocument(cluster), 10_000)
  const {labels, spec = {}} = described.value.value ?? {}
  const open = query.value.get('node') ?? undefined
  const stored = all.value.value
  const large = isLong(stored ?? [])
  const [picture, drawn] = usePicture(cluster, large && open ? {node: open} : {}, large ? 10_000 : undefined)
  // The picture has the condition too, but it needs a leader, and waits for agents.
  const condition = useLoaded('condition of ' + cluster, () => readIfFound<Condition>(pathOf(cluster) + '/condition'), 2500)
  const [next, setNext] = useState<string[]>([])
  // Any replica can list the stored nodes, but only the leader has their current facts.
  const fresh = drawn.problem.value ? undefined : picture
  const nodes = useMemo(() => {
    const newer = new Map(fresh?.nodes.map((node) => [node.node_id, node]))
    return stored?.map((node) => newer.get(node.node_id) ?? node)
  }, [stored, fresh])
  const again = (): void => [all, drawn, condition].forEach((loaded) => loaded.again())

  const view = viewOf(views)
  const shown = open === undefined ? undefined : nodes?.find((node) => node.node_id === open)
  return (
    <WithPanel panel={shown && <NodePanel key={open} node={shown} nodes={nodes!} condition={condition.value.value} again={again} close={() => setQuery({node: undefined})} />}>
      <div class="title">
        <h1>
          <a href="/clusters">Clusters</a> <span class="soft">/</span> {cluster}
        </h1>
        <div class="commands">
          <a class="button" href={'/runs?cluster=' + encodeURIComponent(cluster)}>
            Runs
          </a>
          <StartLink cluster={cluster} />
          <InviteButton cluster={cluster} />
        </div>
      </div>
      {open && nodes && !shown && <Missed path={pathOfNode(cluster, open)} />}
      {!condition.value.value?.findings?.some(isOutage) && <OpenOutages of={{cluster}} />}
      {(labels || spec.description) && (
        <p>
          <LabelLinks of={labels} /> {spec.description}
        </p>
      )}
      <ClusterCondition of={condition} />
      {picture?.freezes?.map(({name, reason, until_ts}) => (
        <Banner key={name} like="FROZEN">
          <b>Frozen until {until_ts ? <Time ts={until_ts} /> : 'somebody lifts the freeze'}</b>
          {reason && `: ${reason}`}. Runs wait for the end of <a href="/schedules">{name}</a>.
        </Banner>
      ))}
      <Tabs of={views} />
      {view === 'history' && <ClusterHistory cluster={cluster} />}
      {view === 'differences' && <ClusterDifferences cluster={cluster} />}
      {!view && <Problems of={stored && !fresh ? [all, described, drawn] : [all, described]} />}
      {!view && picture && picture.total > 0 && (
        <Drawing picture={picture} next={next} selected={open} open={(node) => setQuery({node})}>
          {picture.run_id && <RunLine key={picture.run_id} id={picture.run_id} again={picture.shape === 'summary' ? undefined : drawn.again} setNext={setNext} />}
        </Drawing>
      )}
      {!view && hasRules(spec) && (
        <section>
          <h2>
            Rules <span class="soft">for every run, in addition to those of its playbook</span>
          </h2>
          <Rules of={spec} />
        </section>
      )}
      {!view && nodes && (picture || drawn.problem.value) && <NodeTable cluster={cluster} nodes={nodes} versions={picture?.versions} partial={all.partial.value} selected={open} />}
    </WithPanel>
  )
}

/** readDocument returns an empty document for a cluster that has none. */
async function readDocument(cluster: string): Promise<Pick<ClusterDocument, 'labels' | 'spec'>> {
  return (await readIfFound<ClusterDocument>(pathOf(cluster))) ?? {spec: {}}
}

async function readIfFound<T>(path: string): Promise<T | undefined> {
  try {
    return await read<T>(path)
  } catch (error) {
    if (problemFrom(error).status === 404) return undefined
    throw error
  }
}

export const cluster: Screen = {path: '/clusters/:cluster', title: 'Cluster', view: ClusterScreen}
