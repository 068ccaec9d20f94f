import type {JSX} from 'preact'
import {pathWith} from '../api/client'
import type {Freeze, Schedule} from '../api/types'
import {scopeOf} from '../clusters/selector'
import {Said} from '../ui/said'
import {Ago, Time} from '../ui/time'
import {Part} from './part'
import {comingUntil} from './picture'

const hours = 12

/** NextHours are the starts by schedules that are due soon, and the freezes that begin or end meanwhile. */
export function NextHours({schedules, freezes}: {schedules: Schedule[]; freezes: Freeze[]}): JSX.Element {
  return (
    <Part title={`Next ${hours} hours`} rows={comingUntil(Date.now() + hours * 3_600_000, schedules, freezes)}>
      {(rows) =>
        rows.length === 0 ? (
          <p class="empty">No schedule is due.</p>
        ) : (
          <ol class="coming">
            {rows.map(({ts, schedule, freeze}) => (
              <li key={schedule?.name ?? 'freeze ' + freeze!.name}>
                <div>
                  <Ago ts={ts} />
                  <div class="soft">
                    <Time ts={ts} />
                  </div>
                </div>
                {schedule ? (
                  <p>
                    <a href={pathWith('/schedules', {schedule: schedule.name})}>{schedule.name}</a> starts {schedule.spec.playbook} on{' '}
                    {scopeOf([schedule.spec.cluster], schedule.spec.selector)}
                    {schedule.waiting && (
                      <span class="soft">
                        : <Said text={schedule.waiting.message} />
                      </span>
                    )}
                  </p>
                ) : (
                  <p>
                    freeze <a href={pathWith('/schedules', {freeze: freeze.name})}>{freeze.name}</a> {freeze.now!.holds ? 'ends' : 'begins'} for{' '}
                    {scopeOf(freeze.spec.clusters, freeze.spec.selector)}
                  </p>
                )}
              </li>
            ))}
          </ol>
        )
      }
    </Part>
  )
}
