import type {JSX} from 'preact'
import {useEffect, useRef, useState} from 'preact/hooks'
import {ask, Problem, problemFrom, read} from '../api/client'
import type {CampaignPlan, Cluster, List, Plan, PlanOverride, Playbook, Run, RunRequest} from '../api/types'
import {CampaignPlanView, concerned} from '../campaigns/plan'
import {problemsOf} from '../clusters/condition'
import {Findings} from '../clusters/findings'
import {isPattern, scopeOf} from '../clusters/selector'
import {switchoverFacts, switchoverPlaybook} from '../clusters/switchover'
import {useLoaded} from '../data/load'
import {count, isCampaign} from '../data/runs'
import {pathOf} from '../editor/paths'
import {isBuiltin, readStartable} from '../playbooks/all'
import {atField, givenParams, paramArgs, Refused, type Refusal} from '../playbooks/params'
import {Field, useFocusOnProblem} from '../playbooks/field'
import {go, query, setQuery} from '../router'
import {StartParams} from '../start/params'
import {isRefused, PlanView, touched} from '../start/plan'
import {CommandLine} from '../ui/command_line'
import {Confirm} from '../ui/confirm'
import {Message} from '../ui/message'
import {Missed} from '../ui/missed'
import {Problems} from '../ui/problems'
import {LinkedText} from '../ui/linked_text'
import {Sign} from '../ui/state'
import {Time} from '../ui/time'
import type {Screen} from './screen'

/** Request is a run request as the form builds it, with all params as strings. */
interface Request extends RunRequest {
  cluster: string
  revision: number
  params: Record<string, string>
}

/** Planning queries every node's agent. For at most this many nodes, the page plans automatically once the form is complete. */
const fewNodes = 200
const typingPause = 400

/** Lifted says which of the plan's obstacles a start overrides: a freeze, a rule, both or neither. */
interface Lifted {
  freeze?: boolean
  rule?: PlanOverride
}

function Start(): JSX.Element {
  const playbooks = useLoaded('playbooks to start', readStartable, 0)
  const clusters = useLoaded('clusters', () => read<List<Cluster>>('/clusters'), 0)
  const [planned, setPlanned] = useState<{of: string; plan: Plan; changed?: boolean}>()
  const [revised, setRevised] = useState<Playbook>() // a revision that was applied after the playbooks were read
  const [refusal, setRefusal] = useState<Refusal>()
  const [tries, setTries] = useState(0) // counts the clicks on Plan that produced no plan
  const [planning, setPlanning] = useState(false)
  const [starting, setStarting] = useState<{plan: Plan; lifted: Lifted}>() // the dialog is open only while this plan is shown

  const given = new URLSearchParams(query.value)
  const only = clusters.value.value?.items
  const playbook = [revised, ...(playbooks.value.value ?? [])].find((one) => one?.name === given.get('playbook'))
  const campaign = playbook !== undefined && isCampaign(playbook)
  if (!campaign && !given.get('cluster') && only?.length === 1) given.set('cluster', only[0]!.cluster_id)
  const several = campaign || isPattern(given.get('cluster') ?? '')
  const [hadPattern] = useState(isPattern(given.get('cluster') ?? '')) // keeps the pattern field from turning into a dropdown during an edit
  const params = playbook?.spec.params ?? []
  const request = playbook && requestOf(playbook, given)
  const what = JSON.stringify(request ?? null)
  const plan = planned?.of === what ? planned.plan : undefined // ignore a plan for earlier form values
  const refused = refusal?.of === what ? refusal.problem : undefined
  const badWhere = refused?.code === 'bad_where' ? refused : undefined
  const [isPartial] = useState(given.has('where') || given.has('nodes'))
  const form = useFocusOnProblem(tries)
  const asks = useRef(0)

  /** makePlan plans the latest revision. It returns nothing if the request is refused, or if a later plan was asked for meanwhile. */
  const makePlan = async (before?: Plan): Promise<typeof planned> => {
    const own = ++asks.current
    setPlanning(true)
    const latest = await readLatest(playbook!)
    const asked = requestOf(latest, given)
    const answer = await ask<Plan>('/plan', asked).catch(problemFrom)
    if (own !== asks.current) return undefined
    setPlanning(false)
    if (latest !== playbook) setRevised(latest)
    const of = JSON.stringify(asked)
    if (answer instanceof Problem) return void setRefusal({of, params: asked.params, problem: answer})
    const made = {of, plan: answer, changed: before && latest === playbook && workOf(answer) !== workOf(before)}
    setPlanned(made)
    setRefusal(undefined)
    return made
  }

  /** begin plans again, and opens the confirmation dialog only if neither the plan nor the revision has changed. */
  const begin = async (lifted: Lifted): Promise<void> => {
    const made = await makePlan(plan)
    if (made?.of === what && !made.changed) setStarting({plan: made.plan, lifted})
  }

  const submit = async (event: Event): Promise<void> => {
    event.preventDefault()
    if (!request?.cluster || !(await makePlan())) return setTries(tries + 1)
    // The form can be longer than the window, and a refusal is at the top of the plan.
    requestAnimationFrame(() => form.current?.nextElementSibling?.querySelector('h2')?.scrollIntoView({block: 'center'}))
  }

  // If the user followed a link that selects nodes, make the first plan automatically, even for a large cluster.
  const nodes = only?.reduce((sum, one) => sum + (several || one.cluster_id === request?.cluster ? one.nodes : 0), 0) ?? Infinity
  const isCheap = nodes <= fewNodes || (isPartial && asks.current === 0)
  const isDue = Boolean(request?.cluster) && params.every((one) => !one.required || request!.params[one.name]) && isCheap && !plan && !refused && !planning
  useEffect(() => {
    const timer = isDue ? setTimeout(makePlan, asks.current && typingPause) : undefined
    return () => clearTimeout(timer)
  }, [what, isDue])

  const choose = (name: string): void => {
    const next = playbooks.value.value?.find((one) => one.name === name)
    const otherKind = playbook && next && isCampaign(next) !== campaign // the filters mean different things for a playbook and a campaign
    setRefusal(undefined)
    setQuery({playbook: name, ...(otherKind ? {nodes: undefined, where: undefined, cluster: isPattern(given.get('cluster') ?? '') ? undefined : query.value.get('cluster') ?? undefined} : {})})
  }

  const rule = plan?.override
  const freeze = plan?.freeze !== undefined
  const badStart = plan && isRefused(plan)
  const button = (lifted: Lifted, text: string, className?: string): JSX.Element => (
    <button type="button" class={className} disabled={planning} onClick={() => void begin(lifted)}>
      {text}…
    </button>
  )
  const actions = (
    <>
      {!badStart && (freeze ? button({freeze}, 'Ignore the freeze and start', 'override') : button({}, `Start this ${several ? 'campaign' : 'run'}`, 'main'))}
      {rule && !freeze && button({rule}, rule.label + ' and start', 'override')}
      {planned?.changed && (
        <p class="warning" role="status">
          {several ? 'The clusters have' : 'The cluster has'} changed since you saw the plan. This is what would happen now.
        </p>
      )}
      {request && !freeze && !badStart && <CommandLine args={argsOf(request)} />}
    </>
  )

  return (
    <>
      <h1>Start a run</h1>
      <Problems of={[playbooks, clusters]} />
      {playbooks.value.value && !playbook && given.get('playbook') && <Missed path={pathOf('playbook', given.get('playbook')!)} />}
      <div class="starting">
        <form class="start card" noValidate ref={form} onSubmit={submit}>
          <Field
            label="Playbook"
            value={playbook?.name ?? ''}
            set={choose}
            choices={[['', ''], ...(playbooks.value.value ?? []).map((one): [string, string] => [one.name, one.name + (isCampaign(one) ? ' (campaign)' : '')])]}
            problem={tries && !playbook ? 'Choose a playbook.' : undefined}
            hint={
              playbook && (
                <>
                  {playbook.spec.description} {isBuiltin(playbook) || <>Revision {playbook.revision}, stored <Time ts={playbook.created_ts} />.</>}
                </>
              )
            }
          />
          {several || hadPattern ? (
            <Field label="Clusters" hint="A pattern of their names, such as shop-*." placeholder="*" value={given.get('cluster') ?? ''} set={(cluster) => setQuery({cluster: cluster.trim()})} />
          ) : (
            <Field
              label="Cluster"
              value={given.get('cluster') ?? ''}
              set={(cluster) => setQuery({cluster})}
              choices={[['', ''], ...(only ?? []).map((one): [string, string] => [one.cluster_id, `${one.cluster_id} (${count(one.nodes, 'node')})`])]}
              problem={tries && !given.get('cluster') ? 'Choose a cluster.' : undefined}
            />
          )}
          {request && <StartParams key={playbook.name} playbook={playbook} cluster={several ? undefined : request.cluster} values={request.params} refusal={refusal} />}
          {playbook && (
            <details key={campaign} open={isPartial}>
              <summary>{several ? 'Only some clusters' : 'Only a part of the cluster'}</summary>
              <Field label={`${several ? 'Names' : 'Nodes'}, separated by commas`} value={given.get('nodes') ?? ''} set={(nodes) => setQuery({nodes})} />
              {!campaign && (
                <Field
                  label="Nodes for which this is true"
                  value={given.get('where') ?? ''}
                  set={(where) => setQuery({where})}
                  placeholder={'node.attributes.zone == "a"'}
                  problem={badWhere && atField(badWhere.details[0]?.message ?? badWhere.message)}
                />
              )}
            </details>
          )}
          <button class={plan ? undefined : 'main'} disabled={planning}>
            {planning ? 'Planning…' : plan ? 'Plan again' : 'Plan'}
          </button>
        </form>
        <section class={plan || refused ? 'card' : 'card unplanned'}>
          {revised && revised === playbook && (
            <p class="warning" role="status">
              Revision {revised.revision} was applied after you opened this screen. The form and the plan now use it.
            </p>
          )}
          {refused && !plan && (
            <h2 class="verdict">
              <Sign state="ERROR" /> {request!.playbook}: {refused.isTransient || refused.status >= 500 ? 'no plan' : 'refused'}
            </h2>
          )}
          {refused && !badWhere && <Refused by={refused} params={params} />}
          {plan ? (
            plan.campaign ? <CampaignPlanView plan={plan} campaign={plan.campaign}>{actions}</CampaignPlanView> : <PlanView plan={plan}>{actions}</PlanView>
          ) : (
            <p class="soft">{planning || isDue ? 'Planning…' : refused ? 'There is no plan.' : `A plan says which ${several ? 'clusters' : 'nodes'} would do what, in which order. It changes nothing.`}</p>
          )}
        </section>
      </div>
      {plan && request && starting?.plan === plan && <StartDialog plan={plan} request={request} lifted={starting.lifted} close={() => setStarting(undefined)} />}
    </>
  )
}

/**
 * workOf returns the part of a plan that must not change between the user's review and the start.
 * It includes a wait only if the start could override that wait.
 */
function workOf({stages, campaign, freeze, override, forecast}: Plan): string {
  return JSON.stringify([freeze?.name, override?.rule, forecast?.changes, campaign?.stages.map((stage) => ({...stage, clusters: stage.clusters.map((one) => [one.cluster, one.params, one.nodes, one.selected])})) ?? stages])
}

/** readLatest returns a later revision of the playbook, or the playbook itself if the server knows of none. */
async function readLatest(playbook: Playbook): Promise<Playbook> {
  const latest = await read<Playbook>(pathOf('playbook', playbook.name)).catch(() => playbook) // the plan reports a server that does not answer
  return latest.revision > playbook.revision ? latest : playbook
}

function requestOf(playbook: Playbook, given: URLSearchParams): Request {
  const declared = playbook.spec.params ?? []
  const params = givenParams(declared, Object.fromEntries(declared.map(({name}) => [name, given.get('p.' + name) ?? ''])))
  const where = given.get('where')?.trim()
  const nodes = (given.get('nodes') ?? '').split(',').map((name) => name.trim()).filter(Boolean)
  return {
    playbook: playbook.name,
    revision: playbook.revision, // start the same revision that was planned
    cluster: given.get('cluster') || (isCampaign(playbook) ? '*' : ''),
    params,
    ...(where && !isCampaign(playbook) ? {where} : {}),
    ...(nodes.length ? {nodes} : {}),
  }
}

function argsOf({playbook, cluster, revision, params, where, nodes = []}: Request): string[] {
  return [
    'run', 'start', playbook, ...(cluster === '*' && !where ? [] : ['--cluster', cluster]), '--revision', String(revision),
    ...paramArgs(params),
    ...(where ? ['--where', where] : []),
    ...nodes.flatMap((node) => ['--node', node]),
  ]
}

function beginningOf({stages}: CampaignPlan): string {
  const first = stages.find((stage) => stage.clusters.length > 0)
  if (!first) return 'No cluster would get a run.'
  if (first.approval?.confirmation) return `No run starts before you, or another operator, have confirmed stage ${first.name}.`
  if (first.approval) return `No run starts before somebody else has approved stage ${first.name}.`
  return `The campaign begins with ${count(Math.min(first.at_once[0] ?? 1, first.clusters.length), 'cluster')}${stages.length > 1 ? ' of stage ' + first.name : ''}.`
}

function StartDialog({plan, request, lifted: {freeze, rule}, close}: {plan: Plan; request: Request; lifted: Lifted; close: () => void}): JSX.Element {
  const {campaign} = plan
  const problems = problemsOf(plan.condition)
  const lifts = freeze ? 'Ignore the freeze' : rule?.label
  return (
    <Confirm
      title={`${lifts ? lifts + ' and start' : 'Start'} ${request.playbook}?`}
      facts={[
        [campaign ? 'selects from' : 'cluster', <b>{scopeOf([request.cluster])}</b>],
        [campaign ? 'campaign' : 'playbook', `${request.playbook} revision ${request.revision}`],
        ['concerns', campaign ? concerned(campaign) : count(touched(plan), 'node')],
        ...(request.playbook === switchoverPlaybook && !campaign ? switchoverFacts(plan) : []),
        ['clients', plan.clients?.join(' ')],
        ['findings', problems.length > 0 && <Findings of={problems} />],
        ['refused', isRefused(plan) && <Message of={plan.error} />],
        [rule && !isRefused(plan) ? 'blocked by' : 'would wait', plan.would_wait && <Message of={plan.would_wait} />],
      ]}
      consequence={
        rule ? rule.consequence
          : freeze ? `The cluster is frozen (${plan.freeze!.reason ?? plan.freeze!.name}): the run starts anyway, and no freeze blocks it later. No other rule is lifted.`
          : plan.behind
            ? <LinkedText text={`The run waits in the queue until run ${plan.behind} has ended.`} />
            : plan.approval
              ? `Nothing happens on a node before ${plan.approval.confirmation ? 'you, or another operator, have confirmed' : 'somebody else has approved'} the run.`
              : campaign
                ? beginningOf(campaign)
                : `The run begins ${plan.would_wait ? 'after that wait' : 'at once'} with ${count(plan.stages[0]?.batches[0]?.nodes.length ?? 0, 'node')} of stage ${plan.stages[0]?.name}.`
      }
      action={lifts ?? 'Start'}
      danger={Boolean(lifts)}
      reason={lifts ? 'required' : 'optional'}
      line={(reason) => [...argsOf(request), ...(freeze ? ['--override-freeze'] : []), ...(rule ? ['--override', rule.rule] : []), ...(reason ? ['--reason', reason] : [])]}
      send={async ({reason, write}) => {
        const run = await write<Run>('POST', '/runs', {...request, reason: reason || undefined, override_freeze: freeze, override: rule && [rule.rule]})
        go('/runs/' + run.id)
      }}
      close={close}
    />
  )
}

export const start: Screen = {path: '/start', title: 'Start', listed: true, needs: 'start', view: Start}
