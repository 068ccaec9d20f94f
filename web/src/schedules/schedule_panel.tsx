import type {JSX} from 'preact'
import {useState} from 'preact/hooks'
import {read} from '../api/client'
import type {Schedule} from '../api/types'
import {Scope} from '../clusters/links'
import {scopeOf} from '../clusters/selector'
import {useLoaded} from '../data/load'
import {useMay} from '../data/rights'
import {EditLink} from '../editor/links'
import {CommandLine} from '../ui/command_line'
import {Confirm} from '../ui/confirm'
import {Facts, pairs} from '../ui/facts'
import {Foreseen} from '../ui/foreseen'
import {Mark} from '../ui/mark'
import {Message} from '../ui/message'
import {Panel} from '../ui/panel'
import {Problems} from '../ui/problems'
import {Table} from '../ui/table'
import {Ago, Time} from '../ui/time'
import {Result} from './results'
import {Collisions, Cron} from './times'

interface Props {
  schedule: Schedule
  again: () => void
  close: () => void
}

/** SchedulePanel shows a schedule's settings, recent results and commands. */
export function SchedulePanel({schedule, again, close}: Props): JSX.Element {
  const {spec} = schedule
  const path = '/schedules/' + encodeURIComponent(schedule.name)
  const whole = useLoaded(path, () => read<Schedule>(path), 5000)
  return (
    <Panel kind="Schedule" name={schedule.name} close={close}>
      <p>{spec.suspended ? <Mark like="PAUSED">suspended: it starts no run</Mark> : <Next of={schedule} />}</p>
      <Commands schedule={schedule} again={again} />
      <Facts
        of={[
          ['playbook', <a href={'/playbooks/' + encodeURIComponent(spec.playbook)}>{spec.playbook}</a>],
          ['revision', spec.revision ? String(spec.revision) : 'the latest at the time'],
          ['cluster', <Scope patterns={[spec.cluster]} selector={spec.selector} />],
          ['params', pairs(spec.params)],
          ['where', spec.where && <code>{spec.where}</code>],
          ['reason', spec.reason],
          ['when', <Cron {...spec} words={schedule.words} />],
          ['cron', schedule.words && <code>{spec.cron}</code>],
          ['if late', `starts within ${spec.start_within}, or not at all`],
          ['if running', spec.if_running === 'queue' ? 'waits for the previous run' : 'is skipped'],
          [
            'applied',
            <>
              <Time ts={schedule.update_ts} />{schedule.applied_by && ` by ${schedule.applied_by}`}, revision {schedule.revision}
            </>,
          ],
        ]}
      />
      <h3>Last due times</h3>
      <Problems of={[whole]} />
      {whole.value.value && (
        <Table
          label="Last due times"
          rows={whole.value.value.results ?? []}
          id={(result) => result.due_ts}
          empty="It has not been due yet."
          columns={[
            {name: 'Due', cell: (result) => <Time ts={result.due_ts} />},
            {name: 'Result', cell: (result) => <Result {...result} />},
            {name: 'Why', cell: (result) => <Message of={result.reason} />, grows: true},
          ]}
        />
      )}
      <CommandLine args={['schedule', 'get', schedule.name]} />
    </Panel>
  )
}

function Next({of}: {of: Schedule}): JSX.Element {
  if (of.waiting) return <Message label="A start waits: " of={of.waiting} />
  return of.next_ts ? (
    <>
      {of.collisions ? 'It is next due' : 'The next run starts'}{' '}
      <b>
        <Ago ts={of.next_ts} />
      </b>
      , at <Time ts={of.next_ts} />.
      <Collisions of={of.collisions} />
    </>
  ) : (
    <>It is never due again.</>
  )
}

type Verb = 'suspend' | 'resume' | 'delete'

const titles: Record<Verb, string> = {suspend: 'Suspend', resume: 'Resume', delete: 'Delete'}

function Commands({schedule, again}: {schedule: Schedule; again: () => void}): JSX.Element | null {
  const {cluster, playbook, suspended} = schedule.spec
  const mayWrite = useMay({permission: 'write', cluster, playbook})
  const mayStart = useMay({permission: 'start', cluster, playbook})
  const [verb, setVerb] = useState<Verb>()
  const mayDelete = mayWrite || (schedule.spec.at && mayStart) // permission to start is enough to delete a one-time schedule
  if (!mayDelete) return mayWrite === undefined ? <div class="commands" /> : null
  const command = '/schedules/' + encodeURIComponent(schedule.name) + (verb === 'delete' ? '' : '/' + verb)
  return (
    <div class="commands">
      {!mayWrite ? null : suspended ? (
        mayStart && (
          <button type="button" class="main" onClick={() => setVerb('resume')}>
            Resume…
          </button>
        )
      ) : (
        <button type="button" onClick={() => setVerb('suspend')}>
          Suspend…
        </button>
      )}
      {mayWrite && mayStart && <EditLink kind="schedule" name={schedule.name} />}
      <button type="button" class="danger" onClick={() => setVerb('delete')}>
        Delete…
      </button>
      {verb && (
        <Confirm
          title={`${titles[verb]} ${schedule.name}?`}
          facts={[
            ['cluster', <b>{scopeOf([cluster], schedule.spec.selector)}</b>],
            ['playbook', playbook],
          ]}
          consequence={<Foreseen path={command} />}
          action={titles[verb]}
          danger={verb === 'delete'}
          reason="none"
          line={() => ['schedule', verb, schedule.name]}
          send={async ({write}) => {
            try {
              await write(verb === 'delete' ? 'DELETE' : 'POST', command)
            } finally {
              again()
            }
          }}
          close={() => setVerb(undefined)}
        />
      )}
    </div>
  )
}
