import type {JSX} from 'preact'
import {useLayoutEffect, useMemo} from 'preact/hooks'
import type {Run} from '../api/types'
import {CampaignMark} from '../campaigns/mark'
import {CampaignTable} from '../campaigns/table'
import {Scope} from '../clusters/links'
import {RunPicture} from '../clusters/run_in_picture'
import {Live} from '../data/live'
import {isPartial, messageOf, placeOf, titleOf} from '../data/runs'
import {Usually} from '../history/usually'
import {BatchOutput} from '../output/batch'
import {query, setQuery} from '../router'
import {About, Byline} from '../run/about'
import {WhatWillHappen} from '../run/ahead'
import {useChoice} from '../run/choice'
import {Commands} from '../run/commands'
import {keyOf, shownState} from '../run/figures'
import {Nodes} from '../run/nodes'
import {NodePanel} from '../run/node_panel'
import {Notes} from '../run/notes'
import {useOffers} from '../run/offers'
import {followedStage, useAhead, useSpecs} from '../run/plan'
import {Progress, wholeRun} from '../run/progress'
import {Stages} from '../run/stages'
import {besideOutage, Outages} from '../run/writes'
import {FailedNodes} from '../run/failed_nodes'
import {CopyReport} from '../timeline/report'
import {Timeline} from '../timeline/timeline'
import {Message} from '../ui/message'
import {Problems} from '../ui/problems'
import {styleOf, State} from '../ui/state'
import {Tabs, viewOf} from '../ui/tabs'
import {useSubject} from '../ui/title'
import type {Screen} from './screen'

const views = [['', 'Overview'], ['timeline', 'Timeline'], ['details', 'Details']] as const
/** A hold has only one node, and no stages or batches to show. */
const holdViews = [['', 'Timeline'], ['details', 'Details']] as const

function RunScreen({named}: {named: Record<string, string>}): JSX.Element {
  const live = useMemo(() => new Live(named.id!), [named.id])
  useLayoutEffect(() => live.start(), [live]) // connect before the first paint, so that the request and the paint overlap
  const run = live.run.value
  const problem = live.problem.value
  if (!run) return problem ? <Problems of={[{value: live.run, problem: live.problem, again: live.refresh}]} /> : <p class="soft">Reading the run…</p>
  return <Shown key={run.id} live={live} run={run} />
}

function Shown({live, run}: {live: Live; run: Run}): JSX.Element {
  const problem = live.problem.value
  const states = query.value.get('state')?.split(',') ?? []
  const node = query.value.get('node') ?? undefined
  const offers = useOffers(run)
  const choice = useChoice(run, offers)
  const ahead = useAhead(run)
  const specOf = useSpecs(run.id)
  useSubject(`${titleOf(run)} on ${placeOf(run)}`)
  const asked = query.value.get('stage')
  const pinned = run.stages.find((stage) => keyOf(stage) === asked)
  const stage = asked === wholeRun ? undefined : (pinned ?? followedStage(run, ahead.plan))
  const view = viewOf(views)
  const open = (name: string): void => setQuery({node: name})
  return (
    <div class={node ? 'run beside' : 'run'}>
      <div class="content">
        <div class="title">
          <div>
            <h1>
              {titleOf(run)} <span class="soft">on</span> {isPartial(run) ? placeOf(run) : <Scope patterns={[run.cluster]} selector={run.campaign?.selector} />} {run.campaign && <CampaignMark />}
            </h1>
            <Byline run={run} />
          </div>
          <CopyReport run={run} />
        </div>
        <Outages run={run} />
        <div class={'card run-lead ' + styleOf(shownState(run)).tone}>
          <div class="run-reason">
            <p class="sentence">
              <State of={shownState(run)} /> <span><Message of={besideOutage(run)} /></span>
            </p>
            <Notes run={run} />
          </div>
          <Commands live={live} run={run} offers={offers} choice={choice} ahead={ahead} />
          {!run.hold && <Progress run={run} stage={stage} spec={stage && specOf(stage.name)} plan={ahead.plan} pinned={asked === wholeRun || pinned !== undefined} states={states} />}
          {!run.hold && <Usually run={run} />}
        </div>
        {problem && problem.status > 0 && <p class="problem">{problem.message}</p>}
        <Tabs of={run.hold ? holdViews : views} />
        {(view === 'timeline' || (view === '' && run.hold)) && <Timeline run={run} open={open} />}
        {view === 'details' && <About run={run} />}
        {view === '' && !run.hold && (
          <>
            {run.campaign && <CampaignTable run={run} stage={stage?.name} states={states} choice={choice} open={open} selected={node} />}
            {!run.campaign && <FailedNodes run={run} choice={choice} open={open} selected={node} />}
            <RunPicture run={run} plan={ahead.plan} open={open} selected={node} />
            {!run.campaign && <Nodes live={live} run={run} stage={stage} plan={ahead.plan} choice={choice} states={states} open={open} selected={node} />}
            <Stages run={run} runMessage={messageOf(run).message ?? ''} shown={stage} plan={ahead.plan} specOf={specOf} />
            <BatchOutput live={live} run={run} />
            <WhatWillHappen run={run} ahead={ahead} />
          </>
        )}
      </div>
      {node && <NodePanel key={node} live={live} run={run} node={node} close={() => setQuery({node: undefined})} />}
    </div>
  )
}

export const run: Screen = {path: '/runs/:id', title: 'Run', view: RunScreen}
