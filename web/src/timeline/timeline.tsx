import type {JSX} from 'preact'
import {useMemo} from 'preact/hooks'
import {pathWith, read} from '../api/client'
import type {Event, List, Run, Timeline as Laid, TimelineSpan} from '../api/types'
import {utc} from '../data/clock'
import {useLast, useLoaded} from '../data/load'
import {isFinal} from '../data/runs'
import {restamp, stamp} from '../data/stamp'
import {plain} from '../output/log'
import {query} from '../router'
import {shownActivity} from '../run/figures'
import {firstOf, Paged, pageSize} from '../run/paging'
import {Fold} from '../ui/fold'
import {Message} from '../ui/message'
import {Problems} from '../ui/problems'
import {LinkedText} from '../ui/linked_text'
import {styleOf, Sign, wordsOf} from '../ui/state'
import {Table} from '../ui/table'
import {span, Time} from '../ui/time'

/** Timeline shows a run as the server has laid it out, with its commands and all its events. */
export function Timeline({run, open}: {run: Run; open: (node: string) => void}): JSX.Element {
  const first = firstOf('lane')
  const path = pathWith(`/runs/${run.id}/timeline`, {find: query.value.get('find') ?? '', cursor: first, limit: pageSize})
  const loaded = useLoaded(path + (isFinal(run) && run.seq), () => read<Laid>(path), isFinal(run) ? 30_000 : 2000)
  const laid = useLast(loaded.value.value)
  if (!laid) return <Problems of={[loaded]} />
  const own = (name: string, spans: TimelineSpan[]): JSX.Element | false =>
    spans.length > 0 && (
      <div class="lane">
        <span class="soft">{name}</span>
        <Track spans={spans} cuts={laid.cuts} />
      </div>
    )
  const numbered = (spans: TimelineSpan[], prefix: string): TimelineSpan[] => spans.map((one, i) => ({...one, label: prefix + (i + 1)}))
  const [commands, handOvers] = [numbered(laid.commands, ''), numbered(laid.hand_overs, 'H')]
  return (
    <>
      <section>
        <Paged title="Lanes" total={laid.total} name="lane" first={first} finds />
        {loaded.problem.value && <Problems of={[loaded]} />}
        <div class="card timeline">
          <div class="lane axis">
            <span class="track">
              {laid.ticks.map((tick) => (
                <i style={{left: tick.at + '%'}}>
                  <Time ts={tick.ts} />
                </i>
              ))}
            </span>
          </div>
          {own('Stages', laid.stages)}
          {own('Waits', laid.waits)}
          {own('Commands', commands)}
          {own('Hand-overs', handOvers)}
          {laid.lanes.map((lane) => (
            <button key={lane.node} type="button" class="lane" data-row title={wordsOf(lane.state)} onClick={() => open(lane.node)}>
              <span>
                <Sign state={lane.state} /> {lane.node}
              </span>
              <Track spans={lane.spans} cuts={laid.cuts} />
              <span class={lane.slow ? 'chip warn' : 'soft'}>{lane.took_ms > 0 && (lane.slow ? 'slow, ' : '') + took(lane.took_ms)}</span>
            </button>
          ))}
          {laid.cuts.length > 0 && <p class="soft">Hatched periods are not drawn to scale: {laid.cuts.map((cut) => span(cut.ms)).join(', ')}.</p>}
        </div>
      </section>
      {handOvers.length > 0 && (
        <section>
          <h2>Hand-overs {laid.total > laid.lanes.length && <span class="soft">of the listed nodes</span>}</h2>
          <Lines label="Hand-overs" rows={handOvers} />
        </section>
      )}
      <section>
        <h2>Commands</h2>
        <Lines label="Commands" rows={commands} />
      </section>
      <Events run={run} />
    </>
  )
}

const took = (ms: number): string => (ms < 950 ? (ms / 1000).toFixed(1) + ' s' : span(ms))

function Track({spans, cuts}: {spans: TimelineSpan[]; cuts: TimelineSpan[]}): JSX.Element {
  const place = ({at, width}: TimelineSpan) => ({left: at + '%', width: width + '%'})
  return (
    <span class="track">
      {spans.map((one) => (
        <i
          class={one.state ? styleOf(shownActivity(one.state)).tone : 'given'}
          style={place(one)}
          title={[one.actor, one.label, stamp(one.ts, utc.value), one.ms && took(one.ms), one.message].filter(Boolean).join(' · ')}
        >
          {(one.width > 3 || !one.state) && one.label}
        </i>
      ))}
      {cuts.map((cut) => (
        <i class="cut" style={place(cut)} />
      ))}
    </span>
  )
}

type Line = Omit<TimelineSpan, 'at' | 'width' | 'ms'> & Pick<Event, 'explanation' | 'data'>

/** LineText shows a command or an event. If an event's line ends with an error or a wait, the explanation replaces that ending. */
function LineText({message = '', explanation, data}: Line): JSX.Element {
  const ending = data?.message
  const at = typeof ending === 'string' && ending ? message.lastIndexOf(ending) : -1
  if (!explanation || at < 0) return <LinkedText text={plain(message)} />
  return <Message label={plain(message.slice(0, at))} of={{explanation}} />
}

function Lines({label, rows}: {label: string; rows: Line[]}): JSX.Element {
  return (
    <Table
      label={label}
      rows={rows}
      id={(row) => row.label!}
      columns={[
        {name: 'No.', cell: (row) => <span class="soft">{row.label}</span>, width: 64},
        {name: 'When', cell: (row) => <Time ts={row.ts} />, when: true, width: 96},
        {name: 'By', cell: (row) => row.actor, width: 110},
        {name: 'What', cell: (row) => <Fold><LineText {...row} /></Fold>, grows: true},
      ]}
    />
  )
}

/** Events shows one page of the run's events. For an active run, it starts on the newest page. Polling fetches only new events. */
function Events({run}: {run: Run}): JSX.Element {
  const follows = useMemo(() => !isFinal(run), [])
  const first = firstOf('event', follows ? Math.floor((run.seq - 1) / pageSize) * pageSize : 0)
  const known = useMemo(() => ({events: [] as Event[], last: 0}), [first])
  known.last = Math.min(run.seq, first + pageSize)
  const loaded = useLoaded(
    `events ${first}`,
    async () => {
      const {events, last} = known
      const after = first + events.length
      if (after < last) known.events = [...events, ...(await read<List<Event>>(`/runs/${run.id}/events`, {after, limit: last - after})).items]
      return known.events
    },
    1000,
  )
  const rows = (loaded.value.value ?? known.events).map((event) => restamp({...event, label: `${event.seq}`, message: (event.type === 'step.skipped' && event.explanation?.headline) || (event.text ?? event.type)}, utc.value))
  return (
    <section>
      <Paged title="Events" total={run.seq} name="event" first={first} />
      {rows.length > 0 && <Lines label="Events" rows={rows} />}
      {!known.events.length && <Problems of={[loaded]} />}
    </section>
  )
}
