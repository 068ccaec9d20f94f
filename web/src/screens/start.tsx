import type {JSX} from 'preact'
import {useState} from 'preact/hooks'
import {ask, problemFrom, read} from '../api/client'
import type {CampaignPlan, Cluster, List, Plan, Playbook, Run, RunRequest} from '../api/types'
import {CampaignPlanView, taken} from '../campaigns/plan'
import {isPattern, scopeOf} from '../clusters/selector'
import {useLoaded} from '../data/load'
import {count, isCampaign} from '../data/runs'
import {atField, givenParams, paramArgs, ParamFields, Refused, type Refusal} from '../playbooks/params'
import {Field, useFocusOnProblem} from '../playbooks/field'
import {go, query, setQuery} from '../router'
import {mayWait, PlanView, touched} from '../start/plan'
import {Confirm} from '../ui/confirm'
import {PastLimit} from '../ui/past_limit'
import {Problems} from '../ui/problems'
import {Said} from '../ui/said'
import {Time} from '../ui/time'
import type {Screen} from './screen'

/** The form has the values of params as texts. */
interface Request extends RunRequest {
  cluster: string
  revision: number
  params: Record<string, string>
}

/** startable reads the stored playbooks, and after them the built-in ones. */
async function startable(): Promise<{items: Playbook[]}> {
  const lists = await Promise.all([read<List<Playbook>>('/playbooks', {limit: 1000}), read<List<Playbook>>('/playbooks', {builtin: 'true'})])
  return {items: lists.flatMap((list) => list.items)}
}

function Start(): JSX.Element {
  const playbooks = useLoaded('playbooks to start', startable, 0)
  const clusters = useLoaded('clusters', () => read<List<Cluster>>('/clusters'), 0)
  const [planned, setPlanned] = useState<{of: string; plan: Plan; changed?: boolean}>()
  const [refusal, setRefusal] = useState<Refusal>()
  const [tries, setTries] = useState(0) // to plan without a playbook or a cluster
  const [planning, setPlanning] = useState(false)
  const [starting, setStarting] = useState(false)

  const given = new URLSearchParams(query.value)
  const only = clusters.value.value?.items
  const playbook = playbooks.value.value?.items.find((one) => one.name === given.get('playbook'))
  const campaign = playbook !== undefined && isCampaign(playbook)
  if (!campaign && !given.get('cluster') && only?.length === 1) given.set('cluster', only[0]!.cluster_id)
  const params = playbook?.spec.params ?? []
  const request = playbook && requestOf(playbook, given)
  const what = JSON.stringify(request ?? null)
  const plan = planned?.of === what ? planned.plan : undefined // of what is asked for now, or of nothing
  const refused = refusal?.of === what ? refusal.problem : undefined
  const badWhere = refused?.code === 'bad_where' ? refused : undefined
  const [isPartial] = useState(given.has('where') || given.has('nodes'))
  const form = useFocusOnProblem(refusal ?? tries)

  /** begin asks whether to start, once it is known that the plan is still what would happen. */
  const begin = async (): Promise<void> => {
    setPlanning(true)
    try {
      const latest = await ask<Plan>('/plan', request)
      const isSame = workOf(latest) === workOf(plan!)
      setPlanned({of: what, plan: latest, changed: !isSame})
      setStarting(isSame)
      setRefusal(undefined)
    } catch (error) {
      setRefusal({of: what, params: request!.params, problem: problemFrom(error)})
    }
    setPlanning(false)
  }

  const makePlan = async (event: Event): Promise<void> => {
    event.preventDefault()
    if (!request?.cluster) {
      setRefusal(undefined)
      setTries(tries + 1)
      return
    }
    setPlanning(true)
    try {
      setPlanned({of: what, plan: await ask<Plan>('/plan', request)})
      setRefusal(undefined)
    } catch (error) {
      setRefusal({of: what, params: request!.params, problem: problemFrom(error)})
    }
    setPlanning(false)
  }

  const choose = (name: string): void => {
    const next = playbooks.value.value?.items.find((one) => one.name === name)
    const otherKind = playbook && next && isCampaign(next) !== campaign // what limits one kind means something else to the other
    setRefusal(undefined)
    setQuery({playbook: name, ...(otherKind ? {nodes: undefined, where: undefined, cluster: isPattern(given.get('cluster') ?? '') ? undefined : query.value.get('cluster') ?? undefined} : {})})
  }

  const actions = (
    <>
      <button type="button" class="main" disabled={planning} onClick={() => void begin()}>
        Start this {campaign ? 'campaign' : 'run'}…
      </button>
      {planned?.changed && (
        <p class="warning" role="status">
          {campaign ? 'The clusters have' : 'The cluster has'} changed since you saw the plan. This is what would happen now.
        </p>
      )}
    </>
  )

  return (
    <>
      <h1>Start a run</h1>
      <Problems of={[playbooks, clusters]} />
      <form class="start" noValidate ref={form} onSubmit={makePlan}>
        <Field
          label="Playbook"
          value={playbook?.name ?? ''}
          set={choose}
          choices={[['', ''], ...(playbooks.value.value?.items ?? []).map((one): [string, string] => [one.name, one.name + (isCampaign(one) ? ' (campaign)' : '')])]}
          problem={tries && !playbook ? 'Choose a playbook.' : undefined}
          hint={
            playbook && (
              <>
                {playbook.spec.description} Revision {playbook.revision}, stored <Time ts={playbook.created_ts} />.
              </>
            )
          }
        />
        {campaign ? (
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
        <ParamFields of={params} values={request?.params ?? {}} set={(name, value) => setQuery({['p.' + name]: value})} refusal={refusal} />
        {playbook && (
          <details key={campaign} open={isPartial}>
            <summary>{campaign ? 'Only some clusters' : 'Only a part of the cluster'}</summary>
            <Field label={`${campaign ? 'Names' : 'Nodes'}, separated by commas`} value={given.get('nodes') ?? ''} set={(nodes) => setQuery({nodes})} />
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
        {!plan && <p class="soft">A plan says which {campaign ? 'clusters' : 'nodes'} would do what, in which order. It changes nothing.</p>}
      </form>
      {refused && !badWhere && <Refused by={refused} params={params} />}
      {plan && (plan.campaign ? <CampaignPlanView plan={plan} campaign={plan.campaign}>{actions}</CampaignPlanView> : <PlanView plan={plan}>{actions}</PlanView>)}
      {starting && plan && request && <StartDialog plan={plan} request={request} close={() => setStarting(false)} />}
    </>
  )
}

/** workOf is the part of a plan that must not change between reading it and starting. What a cluster waits for may change. */
function workOf({stages, campaign}: Plan): string {
  return JSON.stringify(campaign?.stages.map((stage) => ({...stage, clusters: stage.clusters.map((one) => [one.cluster, one.params])})) ?? stages)
}

function requestOf(playbook: Playbook, given: URLSearchParams): Request {
  const declared = playbook.spec.params ?? []
  const params = givenParams(declared, Object.fromEntries(declared.map(({name}) => [name, given.get('p.' + name) ?? ''])))
  const where = given.get('where')?.trim()
  const nodes = (given.get('nodes') ?? '').split(',').map((name) => name.trim()).filter(Boolean)
  return {
    playbook: playbook.name,
    revision: playbook.revision, // what is planned is what is started
    cluster: given.get('cluster') || (isCampaign(playbook) ? '*' : ''),
    params,
    ...(where && !isCampaign(playbook) ? {where} : {}),
    ...(nodes.length ? {nodes} : {}),
  }
}

function beginningOf({stages}: CampaignPlan): string {
  const first = stages.find((stage) => stage.clusters.length > 0)
  if (!first) return 'No cluster would get a run.'
  if (first.approval?.confirmation) return `No run starts before you, or another operator, have confirmed stage ${first.name}.`
  if (first.approval) return `No run starts before somebody else has approved stage ${first.name}.`
  return `The campaign begins with ${count(Math.min(first.at_once[0] ?? 1, first.clusters.length), 'cluster')} of stage ${first.name}.`
}

function StartDialog({plan, request, close}: {plan: Plan; request: Request; close: () => void}): JSX.Element {
  const {campaign} = plan
  const [pastLimit, setPastLimit] = useState(false)
  return (
    <Confirm
      title={`Start ${request.playbook}?`}
      facts={[
        [campaign ? 'selects from' : 'cluster', <b>{scopeOf([request.cluster])}</b>],
        [campaign ? 'campaign' : 'playbook', `${request.playbook} revision ${request.revision}`],
        ['concerns', campaign ? count(taken(campaign), 'cluster') : count(touched(plan), 'node')],
      ]}
      consequence={
        plan.freeze
          ? `The cluster is frozen${plan.freeze.reason ? ` (${plan.freeze.reason})` : ''}: the run starts anyway, and no freeze blocks it later.`
          : plan.behind
            ? <Said text={`The run waits in the queue until run ${plan.behind} has ended.`} />
            : plan.approval
              ? `Nothing happens on a node before ${plan.approval.confirmation ? 'you, or another operator, have confirmed' : 'somebody else has approved'} the run.`
              : campaign
                ? beginningOf(campaign)
                : `The run begins at once with ${count(plan.stages[0]?.batches[0]?.nodes.length ?? 0, 'node')} of stage ${plan.stages[0]?.name}.`
      }
      action="Start"
      danger={plan.freeze !== undefined || pastLimit}
      reason={plan.freeze || pastLimit ? 'required' : 'optional'}
      line={(reason) => [
        'run', 'start', request.playbook, ...(request.cluster === '*' ? [] : ['--cluster', request.cluster]), '--revision', String(request.revision),
        ...paramArgs(request.params),
        ...(request.where ? ['--where', request.where] : []),
        ...(request.nodes ?? []).flatMap((node) => ['--node', node]),
        ...(plan.freeze ? ['--override-freeze'] : []),
        ...(pastLimit ? ['--override-limit'] : []),
        ...(reason ? ['--reason', reason] : []),
      ]}
      send={async ({reason, write}) => {
        const overrides = {override_freeze: plan.freeze ? true : undefined, override_limit: pastLimit || undefined}
        const run = await write<Run>('POST', '/runs', {...request, reason: reason || undefined, ...overrides})
        go('/runs/' + run.id)
      }}
      close={close}
    >
      {mayWait(plan) && <PastLimit rules={plan.cluster_rules !== undefined} checked={pastLimit} set={setPastLimit} />}
    </Confirm>
  )
}

export const start: Screen = {path: '/start', title: 'Start', listed: true, needs: 'start', view: Start}
