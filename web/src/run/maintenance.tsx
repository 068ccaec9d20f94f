import type {JSX} from 'preact'
import type {Run} from '../api/types'
import {Time} from '../ui/time'

const sentences: Record<string, string> = {
  OFF: 'The run is not keeping the cluster in maintenance',
  ENTERING: 'The run is entering maintenance',
  ON: 'Maintenance is on',
  ALREADY_ON: 'Maintenance was already on before the run, so the run will not end it',
  EXITING: 'The run is exiting maintenance',
  UNSURE: 'The state of maintenance is unknown, so the run will enter or exit maintenance again',
  LEFT_ON: 'Maintenance was left on',
}

/** Maintenance shows whether the run has put its cluster in maintenance, and what to do if the run could not exit maintenance. */
export function Maintenance({run}: {run: Run}): JSX.Element | null {
  const m = run.maintenance
  if (!m) return null
  if (m.state === 'OFF' && m.already_on) return <p class="warning">Maintenance was already on before the run, and the run has left it on. Whoever began it has to end it.</p>
  return (
    <p class={m.state === 'LEFT_ON' ? 'problem' : m.rounds || m.state === 'ALREADY_ON' ? 'warning' : 'soft'}>
      {sentences[m.state] ?? `Maintenance is ${m.state}`} ({m.state === 'ALREADY_ON' ? 'seen at' : 'since'} <Time ts={m.since} />).
      {m.lost && ` These nodes went down during maintenance: ${m.lost.join(', ')}.`}
      {m.state === 'ON' && run.after_together && run.waiting?.for !== 'together' && ' The run finishes its open batch and exits maintenance before it stops.'}
      {m.state === 'LEFT_ON' && (
        <>
          {' '}
          Check the cluster, and run the commands of{' '}
          <a href={`/playbooks/${encodeURIComponent(run.playbook.name)}?revision=${run.playbook.revision}`}>maintenance.exit</a> by hand.
        </>
      )}
    </p>
  )
}
