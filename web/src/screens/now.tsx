import type {JSX} from 'preact'
import {useMemo} from 'preact/hooks'
import {read} from '../api/client'
import type {FleetFindings, List, Run} from '../api/types'
import {meansOutage} from '../clusters/condition'
import {readClusters} from '../clusters/health'
import {useAll} from '../data/all'
import {readFindings} from '../data/errors'
import {useLoaded} from '../data/load'
import {openStates} from '../data/runs'
import {awaitsFirstNode, FirstNode} from '../fleet/invite'
import {NextHours} from '../now/coming'
import {ControlPlane} from '../now/control_plane'
import {SinceYesterday} from '../now/happened'
import {sorted, tilesOf} from '../now/picture'
import {Runs} from '../now/runs'
import {Summary} from '../now/summary'
import {showsAllTiles, Tiles} from '../now/tiles'
import {Undelivered} from '../now/undelivered'
import {Wrong} from '../now/wrong'
import {StartLink} from '../playbooks/start_link'
import {ListedOutages} from '../run/writes'
import {Problems} from '../ui/problems'
import {knowRuns} from '../ui/linked_text'
import type {Screen} from './screen'

const day = 24 * 60 * 60 * 1000

function Now(): JSX.Element {
  const current = useAll<Run>('/runs', {state: openStates.join(), children: 'true'}, 3000)
  const ended = useLoaded('ended', () => read<List<Run>>('/runs', {state: 'FAILED', limit: 100}), 5000)
  const unknown = useAll<Run>('/runs', {state: 'FAILED,CANCELLED', unknown: 'true', children: 'true'}, 15_000)
  const clusters = useLoaded('clusters', async () => (await readClusters()).items, 5000)
  const findings = useLoaded<FleetFindings>('findings', () => readFindings(100), 5000)
  const wrong = findings.value.value
  const open = current.value.value
  const past = ended.value.value?.items ?? []
  useMemo(() => knowRuns(open ?? []), [open])
  const tiles = useMemo(() => clusters.value.value && tilesOf(clusters.value.value, open ?? []), [clusters.value.value, open])
  const lists = sorted(open ?? [], [...new Map([...(unknown.value.value ?? []), ...past].map((run) => [run.id, run])).values()], Date.now() - day) // past comes last and wins, because it is polled more often
  if (awaitsFirstNode(clusters.value.value) && !open?.length && !past.length) return <><h1>Now</h1><ControlPlane /><FirstNode /></>
  return (
    <>
      <h1>Now</h1>
      <ControlPlane />
      <ListedOutages runs={open?.filter((run) => !wrong?.items.some((one) => one.cluster === run.cluster && meansOutage(one)))} />
      {open && tiles && ended.value.value && <Summary lists={lists} tiles={tiles} />}
      {open ? <Problems of={[current, ended, unknown, clusters, findings].filter((one) => one.problem.value)} /> : <Problems of={[current]} />}
      {open && (
        <div class={showsAllTiles() ? 'now stacked' : 'now'}>
          <div>
            {wrong && <Wrong of={wrong} />}
            <Runs id="person" title="Needs a person" runs={lists.person} />
            <Runs id="failed" title="Failed in the last 24 hours" runs={lists.failed} />
            <Undelivered />
            <Runs id="waiting" title="Waiting" runs={lists.waiting} />
            <Runs id="running" title="Running" runs={lists.running} open={open} />
            <Runs id="held" title="Held" runs={lists.held} />
            <Runs id="queued" title="Queued" runs={lists.queued} />
            {lists.person.length === 0 && (
              <p class="card empty">
                Nothing waits for a decision. {open.length === 0 && 'Nothing is running.'} <StartLink inText="Start a run" />
              </p>
            )}
          </div>
          <SinceYesterday />
          <div class="around">
            {tiles && <Tiles tiles={tiles} />}
            <NextHours />
          </div>
        </div>
      )}
    </>
  )
}

export const now: Screen = {path: '/', title: 'Now', listed: true, view: Now}
