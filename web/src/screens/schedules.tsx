import type {JSX} from 'preact'
import {useState} from 'preact/hooks'
import type {Freeze, Schedule} from '../api/types'
import {scopeOf} from '../clusters/selector'
import {useAll} from '../data/all'
import {useMaySomewhere} from '../data/rights'
import {caller} from '../data/status'
import {NewLink} from '../editor/links'
import {useAsked} from '../jump/asked'
import {query, setQuery} from '../router'
import {FreezeForm, ScheduleForm} from '../schedules/forms'
import {FreezePanel, Holds, Period} from '../schedules/freezes'
import {LastRun} from '../schedules/results'
import {Cron, SchedulePanel} from '../schedules/schedule_panel'
import {Mark} from '../ui/mark'
import {WithPanel} from '../ui/panel'
import {Problems} from '../ui/problems'
import {Said} from '../ui/said'
import {Table} from '../ui/table'
import {Ago} from '../ui/time'
import type {Screen} from './screen'

function Schedules(): JSX.Element {
  const schedules = useAll<Schedule>('/schedules')
  const freezes = useAll<Freeze>('/freezes')
  const schedule = schedules.value.value?.find((one) => one.name === query.value.get('schedule'))
  const freeze = freezes.value.value?.find((one) => one.name === query.value.get('freeze'))
  const open = (chosen: {schedule?: string; freeze?: string}): void => setQuery({schedule: undefined, freeze: undefined, ...chosen})
  const close = (): void => open({})
  const mayWrite = useMaySomewhere({permission: 'write'}) && caller.value !== undefined // forms are kept by caller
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
      {form && (
        <Form
          taken={ofForm.value.value?.map((one) => one.name) ?? []}
          applied={(name) => {
            ofForm.again()
            open({[form]: name})
          }}
          close={() => setForm(undefined)}
        />
      )}
      <Problems of={[schedules, freezes]} />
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
              {name: 'Last run', cell: (one) => <LastRun {...one} />, width: 120},
              {name: 'Schedule', cell: (one) => <Starts {...one} />, grows: true},
              {name: 'When', cell: (one) => <Cron {...one.spec} />, when: true},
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
              {name: 'Now', cell: (one) => <Holds {...one} />, width: 150},
              {
                name: 'Freeze',
                cell: (one) => (
                  <>
                    <b>{one.name}</b>
                    {one.spec.reason && `: ${one.spec.reason}`}
                  </>
                ),
                grows: true,
              },
              {name: 'Clusters', cell: (one) => scopeOf(one.spec.clusters, one.spec.selector)},
              {name: 'When', cell: (one) => <Period {...one} />, when: true},
            ]}
          />
        )}
      </section>
    </WithPanel>
  )
}

function NextStart({spec, waiting, next_ts}: Schedule): JSX.Element {
  if (spec.suspended) return <Mark like="PAUSED">suspended</Mark>
  return waiting ? <Mark like="PENDING">waits</Mark> : <Ago ts={next_ts} />
}

/** Starts is what a schedule starts, and why it has not done so the last time. */
function Starts({name, spec, results, waiting, warnings}: Schedule): JSX.Element {
  const reason = waiting ? waiting.message : results?.[0]?.reason?.message
  return (
    <>
      <b>{name}</b> starts {spec.playbook} on {scopeOf([spec.cluster], spec.selector)}
      {reason && <div class="soft"><Said text={reason} /></div>}
      {warnings?.map(({message}) => (
        <div key={message} class="soft">
          {message}
        </div>
      ))}
    </>
  )
}

function Empty({what}: {what: string}): JSX.Element {
  return (
    <>
      There is no {what}. <a href="/docs/playbooks">The guide</a> shows how to write one; <code>replictl apply -f FILE</code> stores it.
    </>
  )
}

export const schedules: Screen = {path: '/schedules', title: 'Schedules', listed: true, view: Schedules}
