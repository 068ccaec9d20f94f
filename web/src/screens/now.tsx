import type {JSX} from 'preact'
import {useMemo} from 'preact/hooks'
import {read} from '../api/client'
import type {Cluster, Freeze, List, Run, Schedule} from '../api/types'
import {useAll} from '../data/all'
import {useLoaded} from '../data/load'
import {count, isFinal, openStates} from '../data/runs'
import {NextHours} from '../now/coming'
import {kinds, sorted, tilesOf, type Tile} from '../now/picture'
import {Runs} from '../now/runs'
import {showsAllTiles, Tiles} from '../now/tiles'
import {Undelivered} from '../now/undelivered'
import {StartLink} from '../playbooks/start_link'
import {Mark} from '../ui/mark'
import {Problems} from '../ui/problems'
import {knowRuns} from '../ui/said'
import type {Screen} from './screen'

const day = 24 * 60 * 60 * 1000

function Now(): JSX.Element {
  const current = useAll<Run>('/runs', {state: openStates.join(), children: 'true'}, 3000)
  const ended = useLoaded('ended', () => read<List<Run>>('/runs', {state: 'FAILED', limit: 100}), 5000)
  const unknown = useAll<Run>('/runs', {state: 'FAILED,CANCELLED', unknown: 'true', children: 'true'}, 15_000)
  const clusters = useLoaded('clusters', async () => (await read<List<Cluster>>('/clusters')).items, 5000)
  const freezes = useAll<Freeze>('/freezes', {}, 10_000)
  const schedules = useAll<Schedule>('/schedules', {}, 10_000)
  const open = current.value.value
  const past = ended.value.value?.items ?? []
  useMemo(() => knowRuns(open ?? []), [open])
  const tiles = useMemo(() => clusters.value.value && tilesOf(clusters.value.value, open ?? []), [clusters.value.value, open])
  const {person, running, queued} = sorted(open ?? [], [...new Map([...(unknown.value.value ?? []), ...past].map((run) => [run.id, run])).values()]) // past is more recent
  const working = person.filter((run) => !isFinal(run) && run.counts.RUNNING && run.state !== 'PAUSED').length // on other nodes
  const failed = past.filter((run) => Date.now() - Date.parse(run.end_ts ?? '') < day)
  return (
    <>
      <div class="now-title">
        <h1>Now</h1>
        {open && <Summary person={person.length} running={running.length + working} queued={queued.length} tiles={tiles ?? []} />}
      </div>
      {open ? <Problems of={[current, ended, unknown, clusters, freezes, schedules].filter((one) => one.problem.value)} /> : <Problems of={[current]} />}
      {open && (
        <div class={showsAllTiles() ? 'now stacked' : 'now'}>
          <div>
            <Runs title="Needs a person" runs={person} why="What to do" when="When" needs empty="Nothing waits for a decision." />
            <Undelivered />
            <Runs
              title="Running"
              runs={running}
              why="What it does or waits for"
              when="Started"
              empty={
                <>
                  {working ? `${count(working, 'run')} above still ${working === 1 ? 'works' : 'work'} on nodes.` : 'Nothing is running.'} <StartLink inText="Start a run" />
                </>
              }
            />
            {queued.length > 0 && <Runs title="Queued" runs={queued} why="What it waits for" when="Queued" />}
          </div>
          <div class="around">
            {tiles && <Tiles tiles={tiles} />}
            {schedules.value.value && <NextHours schedules={schedules.value.value} freezes={freezes.value.value ?? []} />}
          </div>
          {ended.value.value && <Runs title="Failed in the last 24 hours" runs={failed} why="Why" when="Ended" />}
        </div>
      )}
    </>
  )
}

/** Summary is the whole screen in one line. */
function Summary({person, running, queued, tiles}: {person: number; running: number; queued: number; tiles: Tile[]}): JSX.Element {
  const unhealthy = tiles.reduce((sum, tile) => sum + (tile.cluster.unhealthy ?? 0), 0)
  const frozen = tiles.filter(kinds.frozen).length
  return (
    <p class="glance">
      {person > 0 && (
        <Mark like="PENDING_APPROVE">
          {count(person, 'run')} {person === 1 ? 'needs' : 'need'} a person
        </Mark>
      )}
      {unhealthy > 0 && <Mark like="UNHEALTHY">{count(unhealthy, 'unhealthy node')}</Mark>}
      {running > 0 && <Mark like="RUNNING">{running.toLocaleString('en')} running</Mark>}
      {queued > 0 && <Mark like="PENDING">{queued.toLocaleString('en')} queued</Mark>}
      {frozen > 0 && <Mark like="PAUSED">{count(frozen, 'frozen cluster')}</Mark>}
    </p>
  )
}

export const now: Screen = {path: '/', title: 'Now', listed: true, view: Now}
