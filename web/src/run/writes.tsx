import type {JSX} from 'preact'
import {pathWith, read, type Query} from '../api/client'
import type {Explained} from '../api/problem'
import type {List, Run} from '../api/types'
import {useLoaded} from '../data/load'
import {count, isFinal, messageOf, openStates, outagesOf, placeOf, titleOf} from '../data/runs'
import {Banner} from '../ui/banner'
import {Message} from '../ui/message'
import {Lasting, span, Time} from '../ui/time'
import {hasAlarm} from './figures'

const maxOutages = 3

/** Outages explains the shards whose writes are down. It is red only after the alarm, or if the run has left writes down. */
export function Outages({run}: {run: Run}): JSX.Element | null {
  const down = outagesOf(run)
  if (down.length === 0) return null
  return (
    <section class="outages" aria-label="Writes">
      {down.slice(0, maxOutages).map((shard) => (
        <Banner key={shard.shard} like={shard.alarm || isFinal(run) ? 'WRITES_DOWN' : 'WAITING'}>
          <div role={shard.alarm ? 'alert' : undefined}>
            <Message of={shard} />
          </div>
          {!isFinal(run) && <span class="cause">No writes for <Lasting from={shard.since} to={undefined} />.</span>}
        </Banner>
      ))}
      {down.length > maxOutages && <p>and {count(down.length - maxOutages, 'more shard')} without writes</p>}
    </section>
  )
}

/** ListedOutages goes to the top of a screen that lists runs. It names the open runs whose writes are down, those with an alarm first. */
export function ListedOutages({runs = []}: {runs: Run[] | undefined}): JSX.Element | null {
  const all = runs.filter((run) => !isFinal(run) && outagesOf(run).length > 0)
  const down = all.filter(({id}) => !all.some(({parent}) => parent?.run_id === id)).sort((a, b) => +hasAlarm(b) - +hasAlarm(a))
  if (down.length === 0) return null
  return (
    <section class="outages" aria-label="Writes">
      {down.slice(0, maxOutages).map((run) => (
        <Banner key={run.id} like={hasAlarm(run) ? 'WRITES_DOWN' : 'WAITING'}>
          <Message of={outagesOf(run)[0]} />
          <a href={'/runs/' + run.id}>
            {titleOf(run)} on {placeOf(run)}
          </a>
        </Banner>
      ))}
      {down.length > maxOutages && <p>and {count(down.length - maxOutages, 'more run')} without writes</p>}
    </section>
  )
}

/** OpenOutages is ListedOutages for a screen that has not loaded its open runs. */
export function OpenOutages({of}: {of: Query}): JSX.Element {
  const open = useLoaded(pathWith('outages', of), () => read<List<Run>>('/runs', {...of, state: openStates.join(), limit: 200}), 5000)
  return <ListedOutages runs={open.value.value?.items} />
}

/** besideOutage returns a run's message without what the banner about an outage says already. */
export function besideOutage(run: Run): Explained {
  const whole = messageOf(run)
  const told = outagesOf(run)[0]?.explanation
  if (!told || !whole.explanation || isFinal(run)) return whole
  const {headline, cause, advice} = whole.explanation
  return {
    explanation: {
      ...whole.explanation,
      headline: headline === told.headline ? 'waiting until writes work again' : headline,
      cause: cause?.filter((line) => !told.cause?.includes(line)),
      advice: advice?.replace(told.advice ?? '', '').trim(),
    },
  }
}

/** RunMessage is the message of a run in a list. It names an outage only if the run has ended, because an open run has a banner. */
export function RunMessage({run}: {run: Run}): JSX.Element {
  return <Message of={(isFinal(run) && outagesOf(run)[0]) || besideOutage(run)} />
}

/** Writes gives the state of writes and the longest pause. It shows nothing for a campaign, or a run whose nodes have no driver. */
export function Writes({run}: {run: Run}): JSX.Element | null {
  if (!run.writes || run.campaign) return null
  const {shards, more_shards: more, longest_pause: pause} = run.writes
  const states = [...new Set(shards.map(({state}) => state))]
  const counted = states.map((state) => `${state} in ${count(shards.filter((shard) => shard.state === state).length, 'shard')}`)
  if (more) counted.push(count(more, 'shard') + ' not listed')
  return (
    <p class="soft">
      Writes{isFinal(run) && ' at the end'}: {counted.length > 1 ? counted.join(', ') : (states[0] ?? 'unknown')}.
      {pause && <> Longest pause: about {span(Math.max(pause.ms, 1000))}{pause.shard && ' in shard ' + pause.shard}, from <Time ts={pause.since} /> (an estimate).</>}
    </p>
  )
}
