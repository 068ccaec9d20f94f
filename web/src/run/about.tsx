import type {ComponentChildren, JSX} from 'preact'
import {read} from '../api/client'
import type {Event, List, Run} from '../api/types'
import {useLoaded} from '../data/load'
import {isFinal} from '../data/runs'
import {StartLink} from '../playbooks/start_link'
import {pairs} from '../ui/facts'
import {Fold} from '../ui/fold'
import {Ago, Lasting, Time} from '../ui/time'

/** Byline shows who requested the run, when and why, and the run's overrides and params. */
export function Byline({run}: {run: Run}): JSX.Element {
  const overridden = [...(run.override ?? []), run.override_limit && 'limits', run.override_freeze && 'freezes'].filter(Boolean) as string[]
  return (
    <p class="byline">
      <Fold>
        {run.requested_by ? `Requested by ${run.requested_by} ` : 'Requested '}
        <Ago ts={run.created_ts} />
        {run.reason && <>: <q>{run.reason}</q></>}
        {overridden.map((rule) => (
          <span key={rule}> <span class="chip warn">ignores {rule.replaceAll('_', ' ')}</span></span>
        ))}
        {Object.entries(run.params ?? {}).map(([name, value]) => value !== '' && value !== false && (
          <span key={name}> <code>{pairs({[name]: value})}</code></span>
        ))}
      </Fold>
    </p>
  )
}

/** About says how the run was started, by whom, and how long it has taken. */
export function About({run}: {run: Run}): JSX.Element {
  return (
    <dl class="facts card">
      <Fact name="run">
        <code>{run.id}</code>
      </Fact>
      <Fact name={run.campaign ? 'campaign' : 'playbook'}>
        <a href={`/playbooks/${encodeURIComponent(run.playbook.name)}?revision=${run.playbook.revision}`}>
          {run.playbook.name}, revision {run.playbook.revision}
        </a>
        {run.playbook.version && `, version ${run.playbook.version}`}
        {isFinal(run) && !run.campaign?.selector && (
          <>
            {' · '}
            <StartLink inText="Start it again" playbook={run.playbook.name} cluster={run.cluster} query={queryOf(run)} />
          </>
        )}
      </Fact>
      {run.campaign && (
        <Fact name="starts">
          {Object.entries(run.campaign.revisions).map(([name, revision]) => `${name}, revision ${revision}`).join('; ')} · <a href={'/runs?campaign=' + run.id}>Its runs</a>
        </Fact>
      )}
      {Object.keys(run.params ?? {}).length > 0 && (
        <Fact name="params">
          <code>{Object.entries(run.params!).map(([name, value]) => `${name}=${JSON.stringify(value)}`).join(' ')}</code>
        </Fact>
      )}
      {run.where && (
        <Fact name="where">
          <code>{run.where}</code>
        </Fact>
      )}
      {run.nodes && <Fact name="only">{run.nodes.join(', ')}</Fact>}
      <LeftOut run={run} />
      <Fact name="requested">
        {run.requested_by && `by ${run.requested_by}, `}
        <Time ts={run.created_ts} />
        {run.reason && `: ${run.reason}`}
      </Fact>
      {run.start_ts && (
        <Fact name={isFinal(run) ? 'took' : 'open for'}>
          <Lasting from={run.start_ts} to={run.end_ts} />
          {(run.state === 'PENDING' || run.stages.some(({pass}) => pass === 'retry')) && ', including the time before the retry'}
          {run.end_ts && (
            <>
              , ended <Ago ts={run.end_ts} />
            </>
          )}
        </Fact>
      )}
      {run.last_command && (
        <Fact name="last command">
          {run.last_command.verb} by {run.last_command.actor}, <Ago ts={run.last_command.ts} />
          {run.last_command.reason && `: ${run.last_command.reason}`}
        </Fact>
      )}
    </dl>
  )
}

/** LeftOut lists the nodes that were disabled when the run was created. It reads them from the run's first event. */
function LeftOut({run}: {run: Run}): JSX.Element | null {
  const isAny = Boolean(run.counts.SKIPPED)
  const created = useLoaded(`created ${run.id} ${isAny}`, async () => (isAny ? read<List<Event>>(`/runs/${run.id}/events`, {after: 0, limit: 1}) : undefined), 0)
  const {disabled = [], disabled_total: total = 0}: {disabled?: string[]; disabled_total?: number} = created.value.value?.items[0]?.data ?? {}
  if (disabled.length === 0) return null
  return (
    <Fact name="disabled">
      {disabled.join(', ')}
      {total > disabled.length && ` and ${total - disabled.length} more`}: left out
    </Fact>
  )
}

/** queryOf returns the query parameters that prefill the start screen with this run's settings. */
function queryOf({params = {}, where, nodes}: Run): Record<string, string | undefined> {
  const texts = Object.entries(params).map(([name, value]) => ['p.' + name, typeof value === 'string' ? value : JSON.stringify(value)])
  return {...Object.fromEntries(texts), where, nodes: nodes?.join()}
}

function Fact({name, children}: {name: string; children: ComponentChildren}): JSX.Element {
  return (
    <div>
      <dt>{name}</dt>
      <dd>{children}</dd>
    </div>
  )
}
