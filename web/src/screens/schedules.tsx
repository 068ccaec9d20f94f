import type {JSX} from 'preact'
import {useEffect, useRef, useState} from 'preact/hooks'
import {Missing} from '../access/missing'
import type {Freeze, Schedule} from '../api/types'
import {scopeOf} from '../clusters/selector'
import {useAll} from '../data/all'
import {useMaySomewhere} from '../data/rights'
import {caller} from '../data/status'
import {NewLink} from '../editor/links'
import {pathOf} from '../editor/paths'
import {useAsked} from '../jump/asked'
import {query, setQuery} from '../router'
import {OpenOutages} from '../run/writes'
import {Days, Overview, useAgenda} from '../schedules/agenda'
import {FreezeForm, ScheduleForm} from '../schedules/forms'
import {FreezePanel, FreezeState, Period} from '../schedules/freezes'
import {LastRun} from '../schedules/results'
import {SchedulePanel} from '../schedules/schedule_panel'
import {Collisions, Cron, collisionState} from '../schedules/times'
import {Fold} from '../ui/fold'
import {Mark} from '../ui/mark'
import {Message} from '../ui/message'
import {Missed} from '../ui/missed'
import {WithPanel} from '../ui/panel'
import {Problems} from '../ui/problems'
import {isLong, Table} from '../ui/table'
import {Ago} from '../ui/time'

export function Schedules(): JSX.Element {
  const schedules = useAll<Schedule>('/schedules')
  const freezes = useAll<Freeze>('/freezes')
  const agenda = useAgenda()
  const applied = schedules.value.value && freezes.value.value && [...schedules.value.value.map((one) => one.name + one.rev), ...freezes.value.value.map((one) => one.name + one.revision)].join()
  const foreseen = useRef(applied)
  useEffect(() => {
    if (foreseen.current !== undefined) agenda.again()
    foreseen.current = applied
  }, [applied])
  const schedule = schedules.value.value?.find((one) => one.name === query.value.get('schedule'))
  const freeze = freezes.value.value?.find((one) => one.name === query.value.get('freeze'))
  const open = (chosen: {schedule?: string; freeze?: string}): void => setQuery({schedule: undefined, freeze: undefined, ...chosen})
  const close = (): void => open({})
  const mayWrite = useMaySomewhere({permission: 'write'}) && caller.value !== undefined // form input is saved per user
  const mayStart = useMaySomewhere({permission: 'start'})
  const [form, setForm] = useState<'schedule' | 'freeze'>()
  useAsked(mayWrite && freezes.value.value && schedules.value.value ? ['freeze', 'schedule'] : [], (kind) => setForm(kind as typeof form))
  const Form = form === 'freeze' ? FreezeForm : ScheduleForm
  const ofForm = form === 'freeze' ? freezes : schedules
  const panel = schedule ? (
    <SchedulePanel key={schedule.name} schedule={schedule} again={schedules.again} close={close} />
  ) : (
    freeze && <FreezePanel key={freeze.name} freeze={freeze} again={freezes.again} close={close} />
  )
  return (
    <WithPanel panel={panel}>
      <OpenOutages of={{}} />
      <div class="title">
        <h1>Schedules and freezes</h1>
        <div class="commands">
          {mayWrite && freezes.value.value && (
            <button type="button" onClick={() => setForm('freeze')}>
              New freeze…
            </button>
          )}
          {mayWrite && mayStart && schedules.value.value && (
            <button type="button" onClick={() => setForm('schedule')}>
              New schedule…
            </button>
          )}
          <NewLink />
        </div>
      </div>
      {!panel && applied !== undefined && (['schedule', 'freeze'] as const).map((kind) => query.value.get(kind) && <Missed key={kind} path={pathOf(kind, query.value.get(kind)!)} />)}
      <Missing to="change schedules and freezes" permission="write" />
      {form && (
        <Form
          taken={ofForm.value.value?.map((one) => one.name) ?? []}
          applied={(name) => {
            schedules.again() // a freeze changes the collisions of schedules
            freezes.again()
            open({[form]: name})
          }}
          close={() => setForm(undefined)}
        />
      )}
      <Problems of={[schedules, freezes, agenda]} />
      <div class="calendar">
        {agenda.value.value && <Overview of={agenda.value.value} />}
        <div class="calendar-parts">
          {agenda.value.value ? <Days of={agenda.value.value} /> : <div />}
          <div>
            <section>
              <h2>Schedules</h2>
              {schedules.value.value && (
                <Table
                  label="Schedules"
                  rows={schedules.value.value}
                  id={(one) => one.name}
                  open={(one) => open({schedule: one.name})}
                  selected={schedule?.name}
                  empty={<Empty what="schedule" />}
                  columns={[
                    ...(!panel && schedules.value.value.some((one) => one.results || one.last_run_id) ? [{name: 'Last run', cell: (one: Schedule) => <LastRun {...one} />, width: 120}] : []),
                    {name: 'Schedule', cell: (one) => <Starts of={one} brief={isLong(schedules.value.value!)} />, grows: true},
                    {name: 'Next', cell: (one) => <NextStart {...one} />, number: true, width: 120},
                  ]}
                />
              )}
            </section>
            <section>
              <h2>Freezes</h2>
              {freezes.value.value && (
                <Table
                  label="Freezes"
                  rows={freezes.value.value}
                  id={(one) => one.name}
                  open={(one) => open({freeze: one.name})}
                  selected={freeze?.name}
                  empty={<Empty what="freeze" />}
                  columns={[
                    {name: 'Now', cell: (one) => <FreezeState {...one} />, width: 150},
                    {name: 'Freeze', cell: (one) => <Freezes of={one} brief={isLong(freezes.value.value!)} />, grows: true},
                  ]}
                />
              )}
            </section>
          </div>
        </div>
      </div>
    </WithPanel>
  )
}

function NextStart({spec, waiting, next_ts}: Schedule): JSX.Element {
  if (spec.suspended) return <Mark like="PAUSED">suspended</Mark>
  if (waiting) return <Mark like="PENDING">waits</Mark>
  return <Ago ts={next_ts} />
}

/**
 * Starts describes a schedule: what it starts and when, what blocks the next start, and why the last start did not happen.
 * With brief, it shows a single line.
 */
function Starts({of: {name, spec, words, results, waiting, warnings = [], collisions}, brief}: {of: Schedule; brief: boolean}): JSX.Element {
  const notes = [waiting ?? results?.[0]?.reason, ...warnings.filter(({code}) => code !== 'collision')]
  return (
    <>
      {brief && collisions && <Mark like={collisionState(collisions)}>collides&nbsp;</Mark>}
      <b>{name}</b> starts {spec.playbook} on {scopeOf([spec.cluster], spec.selector)}
      {!brief && (
        <div class="soft">
          <Cron {...spec} words={words} />
          <Collisions of={collisions} />
          {notes.map((note) => note?.message && (
            <div key={note.message}>
              <Fold>
                <Message of={note} />
              </Fold>
            </div>
          ))}
        </div>
      )}
    </>
  )
}

function Freezes({of, brief}: {of: Freeze; brief: boolean}): JSX.Element {
  const {reason, clusters, selector} = of.spec
  return (
    <>
      <b>{of.name}</b>
      {reason && `: ${reason}`}
      {!brief && (
        <div class="soft">
          For {scopeOf(clusters, selector)}
          <Period {...of} />
        </div>
      )}
    </>
  )
}

function Empty({what}: {what: string}): JSX.Element {
  return (
    <>
      There is no {what}. <a href="/docs/playbooks">The guide</a> shows how to write one.
    </>
  )
}
