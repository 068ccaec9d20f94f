import type {JSX} from 'preact'
import {pathWith} from '../api/client'
import type {Agenda} from '../api/types'
import {Line, linesOf, useAgenda, whereOf, type Listed} from '../schedules/agenda'
import {Problems} from '../ui/problems'
import {Ago} from '../ui/time'
import {Part} from './part'

const hours = 12

/** NextHours lists the scheduled starts and waiting runs of the next hours, and the freezes that begin or end in that time. */
export function NextHours(): JSX.Element {
  const agenda = useAgenda(hours)
  if (!agenda.value.value) return agenda.problem.value ? <Problems of={[agenda]} /> : <></>
  return (
    <Part title={`Next ${hours} hours`} rows={comingOf(agenda.value.value)}>
      {(rows) =>
        rows.length === 0 ? (
          <p class="empty">No schedule is due.</p>
        ) : (
          <ol class="coming">
            {rows.map((line) => (
              <li key={line.kind + line.name + line.ts}>
                <Ago ts={line.ts} />
                <p>
                  {line.ongoing ? (
                    <>
                      Freeze <a href={pathWith('/schedules', {freeze: line.name})}>{line.name}</a> ends for {whereOf(line)}
                    </>
                  ) : (
                    <Line of={line} />
                  )}
                </p>
              </li>
            ))}
          </ol>
        )
      }
    </Part>
  )
}

/** comingOf returns the agenda's lines in time order, without windows. An active freeze is listed at the time when it ends. */
function comingOf({days, until_ts}: Agenda): Listed[] {
  return days
    .flatMap(linesOf)
    .map((line) => (line.ongoing ? {...line, ts: line.end_ts ?? ''} : line))
    .filter(({kind, ts}) => kind !== 'window' && Date.parse(ts) < Date.parse(until_ts))
    .sort((a, b) => Date.parse(a.ts) - Date.parse(b.ts))
}
