import type {JSX} from 'preact'
import type {Run} from '../api/types'
import {count, isFinal, messageOf, outagesOf} from '../data/runs'
import {Banner} from '../ui/banner'
import {Message} from '../ui/message'
import {Lasting, span, Time} from '../ui/time'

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

/** RunMessage is the message of a run in a list. An outage takes the place of everything else. */
export function RunMessage({run}: {run: Run}): JSX.Element {
  return <Message of={outagesOf(run)[0] ?? messageOf(run)} />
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
