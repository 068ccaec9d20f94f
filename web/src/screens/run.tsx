import type {JSX} from 'preact'
import {useLayoutEffect, useMemo} from 'preact/hooks'
import {read} from '../api/client'
import type {List, Run} from '../api/types'
import {Attention} from '../campaigns/children'
import {CampaignMark} from '../campaigns/mark'
import {pathOf, Scope} from '../clusters/links'
import {Live} from '../data/live'
import {useLoaded} from '../data/load'
import {useMay} from '../data/rights'
import {isFinal, needsApproval, sentence} from '../data/runs'
import {isOwn} from '../data/status'
import {StartLink} from '../playbooks/start_link'
import {query, setQuery} from '../router'
import {Commands} from '../run/commands'
import {Happened} from '../run/happened'
import {Maintenance} from '../run/maintenance'
import {Nodes} from '../run/nodes'
import {NodePanel} from '../run/node_panel'
import {Stages} from '../run/stages'
import {Unwell} from '../run/unwell'
import {Bar, Numbers} from '../ui/progress'
import {State} from '../ui/state'
import {Ago, Lasting, Time} from '../ui/time'
import type {Screen} from './screen'

function RunScreen({named}: {named: Record<string, string>}): JSX.Element {
  const live = useMemo(() => new Live(named.id!), [named.id])
  useLayoutEffect(() => live.start(), [live]) // before the first paint, which takes as long as the server does
  const run = live.run.value
  const problem = live.problem.value
  const states = query.value.get('state')?.split(',') ?? []
  const node = query.value.get('node') ?? undefined
  if (!run) return problem ? <p class="problem">{problem.message}</p> : <p class="soft">Reading the run…</p>
  const open = (name: string): void => setQuery({node: name})
  return (
    <div class={node ? 'run beside' : 'run'}>
      <div class="content">
        <div class="title">
          <h1>
            {run.playbook.name} <span class="soft">on</span> <Scope patterns={[run.cluster]} selector={run.campaign?.selector} /> {run.campaign && <CampaignMark />}
          </h1>
          <Commands live={live} run={run} />
        </div>
        <p class="sentence">
          <State of={run.state} /> <span>{sentence(run)}</span>
        </p>
        {(run.waiting ?? run.error)?.data?.cluster_rule === true && (
          <p class="soft">
            This is due to a <a href={pathOf(run.cluster)}>rule of the cluster</a>, not of the playbook.
          </p>
        )}
        {run.parent && (
          <p class="soft">
            Started by stage {run.parent.stage} of the campaign <a href={`/runs/${run.parent.run_id}?node=${encodeURIComponent(run.cluster)}`}>{run.parent.campaign}</a>.
          </p>
        )}
        <Hint run={run} />
        <Maintenance run={run} />
        <Bar counts={run.counts} big />
        <Numbers counts={run.counts} chosen={states} choose={(chosen) => setQuery({state: chosen.join()})} />
        {problem && problem.status > 0 && <p class="problem">{problem.message}</p>}
        <Attention run={run} />
        <Unwell run={run} open={open} selected={node} />
        <Stages run={run} said={sentence(run)} />
        <Nodes live={live} run={run} states={states} open={open} selected={node} />
        <Happened run={run} />
        <dl class="facts about">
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
          {run.override_limit && <Fact name="limit">overridden: it goes on however many nodes are down</Fact>}
          <Fact name="requested">
            {run.requested_by && `by ${run.requested_by}, `}
            <Time ts={run.created_ts} />
            {run.reason && `: ${run.reason}`}
          </Fact>
          {run.start_ts && (
            <Fact name={isFinal(run) ? 'took' : 'running for'}>
              <Lasting from={run.start_ts} to={run.end_ts} />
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
      </div>
      {node && <NodePanel key={node} live={live} run={run} node={node} close={() => setQuery({node: undefined})} />}
    </div>
  )
}

/** LeftOut are the nodes that were disabled when the run was created, as the event of that says. */
function LeftOut({run}: {run: Run}): JSX.Element | null {
  const isAny = Boolean(run.counts.SKIPPED)
  const created = useLoaded(`created ${run.id} ${isAny}`, async () => (isAny ? read<List<{data?: {disabled?: string[]; disabled_total?: number}}>>(`/runs/${run.id}/events`, {after: 0, limit: 1}) : undefined), 0)
  const {disabled = [], disabled_total: total = 0} = created.value.value?.items[0]?.data ?? {}
  if (disabled.length === 0) return null
  return (
    <Fact name="disabled">
      {disabled.join(', ')}
      {total > disabled.length && ` and ${total - disabled.length} more`}: left out
    </Fact>
  )
}

/** queryOf is how a run was started, for the screen that starts runs. */
function queryOf({params = {}, where, nodes}: Run): Record<string, string | undefined> {
  const texts = Object.entries(params).map(([name, value]) => ['p.' + name, typeof value === 'string' ? value : JSON.stringify(value)])
  return {...Object.fromEntries(texts), where, nodes: nodes?.join()}
}

/** Hint is what the reader has to know to go on: who paused the run, or who has to approve it. */
function Hint({run}: {run: Run}): JSX.Element | null {
  const may = useMay({permission: 'approve', cluster: run.cluster, playbook: run.playbook.name})
  const last = run.last_command
  if (run.state.startsWith('PAUS') && last?.verb === 'pause')
    return (
      <p class="soft">
        Paused by {last.actor}, <Ago ts={last.ts} />
        {last.reason && `: ${last.reason}`}
      </p>
    )
  if (!needsApproval(run) || (may !== false && !isOwn(run))) return null
  return (
    <p class="warning">
      {isOwn(run) ? 'You requested this run, so somebody else has to approve it' : 'Somebody else has to approve it'}. That person needs the{' '}
      <a href="/access">role</a> approver or admin.
    </p>
  )
}

function Fact({name, children}: {name: string; children: any}): JSX.Element {
  return (
    <div>
      <dt>{name}</dt>
      <dd>{children}</dd>
    </div>
  )
}

export const run: Screen = {path: '/runs/:id', title: 'Run', view: RunScreen}
