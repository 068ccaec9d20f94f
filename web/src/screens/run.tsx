import type {JSX} from 'preact'
import {useLayoutEffect, useMemo} from 'preact/hooks'
import {Attention} from '../campaigns/children'
import {CampaignMark} from '../campaigns/mark'
import {Scope} from '../clusters/links'
import {Live} from '../data/live'
import {sentence} from '../data/runs'
import {Usually} from '../history/usually'
import {BatchOutput} from '../output/batch'
import {query, setQuery} from '../router'
import {About} from '../run/about'
import {Commands} from '../run/commands'
import {Happened} from '../run/happened'
import {Nodes} from '../run/nodes'
import {NodePanel} from '../run/node_panel'
import {Notes} from '../run/notes'
import {Stages} from '../run/stages'
import {Unwell} from '../run/unwell'
import {Bar, Numbers} from '../ui/progress'
import {State} from '../ui/state'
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
        <Usually run={run} />
        <Notes run={run} />
        <Bar counts={run.counts} big />
        <Numbers counts={run.counts} chosen={states} choose={(chosen) => setQuery({state: chosen.join()})} />
        {problem && problem.status > 0 && <p class="problem">{problem.message}</p>}
        <Attention run={run} />
        <Unwell run={run} open={open} selected={node} />
        <Stages run={run} said={sentence(run)} />
        <Nodes live={live} run={run} states={states} open={open} selected={node} />
        <BatchOutput live={live} run={run} />
        <Happened run={run} />
        <About run={run} />
      </div>
      {node && <NodePanel key={node} live={live} run={run} node={node} close={() => setQuery({node: undefined})} />}
    </div>
  )
}

export const run: Screen = {path: '/runs/:id', title: 'Run', view: RunScreen}
