import {useEffect, useMemo, useState} from 'preact/hooks'
import {ask, read, type Problem} from '../api/client'
import type {Plan, PlaybookSpec, Run, RunPlanRequest, Stage, StageSpec} from '../api/types'
import {useLast, useLoaded} from '../data/load'
import {isFinal, needsApproval, openStage, total} from '../data/runs'
import {keyOf} from './figures'

/** Planning more nodes than this takes the leader seconds. While such a large run is working, its plan is loaded only on request. */
const manyNodes = 5000
const readEvery = 5000

export interface Ahead {
  /** The plan, without the work that has begun since the plan was loaded. */
  plan: Plan | undefined
  problem: Problem | undefined
  /** Set while the plan is read only on request. */
  request: (() => void) | undefined
}

/** useAhead polls the plan for the rest of a run. With fresh, the leader queries all agents for each plan. */
export function useAhead(run: Run, {fresh = false, needed = true} = {}): Ahead {
  const [requested, setRequested] = useState(false)
  const large = total(run.counts) > manyNodes
  const wanted = needed && !isFinal(run) && (!large || requested || fresh || needsApproval(run))
  const position = [run.id, run.state, run.stages.map((stage) => stage.state), run.last_command?.ts, run.counts.SKIPPED]
  const loaded = useLoaded(`plan ${wanted} ${position.join()}`, async () => (wanted ? ask<Plan>(`/runs/${run.id}/plan`, {fresh, brief: true} satisfies RunPlanRequest) : undefined), 0)
  useEffect(() => {
    if (!wanted || (large && loaded.value.value)) return
    let timer = 0
    const again = (): void => void (document.hidden ? (timer = window.setTimeout(again, readEvery)) : loaded.again())
    if (loaded.value.value ?? loaded.problem.value) timer = window.setTimeout(again, fresh ? 3 * readEvery : readEvery)
    return () => clearTimeout(timer)
  }, [loaded, loaded.value.value, loaded.problem.value])
  const last = useLast(loaded.value.value?.stages && loaded.value.value)
  const opened = run.stages.map((stage) => stage.state + stage.batch).join()
  const plan = useMemo(() => (wanted && last ? notBegun(last, run) : undefined), [wanted, last, opened])
  return {plan, problem: loaded.problem.value, request: wanted || isFinal(run) ? undefined : () => setRequested(true)}
}

/** notBegun removes the finished stages and the opened batches from a plan. */
function notBegun(plan: Plan, run: Run): Plan {
  const records = new Map(run.stages.map((stage) => [keyOf(stage), stage]))
  const stages = plan.stages.flatMap((stage) => {
    const record = records.get(keyOf(stage))
    if (!record || record.state === 'PENDING') return [stage]
    const opened = new Map(record.groups?.map((group) => [group.key ?? '', group.batch]))
    const batches = stage.batches.filter((batch) => batch.batch > (opened.get(batch.group ?? '') ?? 0))
    return record.state === 'RUNNING' && batches.length ? [{...stage, approval: undefined, batches}] : []
  })
  return {...plan, stages, campaign: plan.campaign && {stages: plan.campaign.stages.filter(({name}) => records.get(name)?.state === 'PENDING')}}
}

/** plannedBatches returns the node names of each remaining batch of a stage. For a campaign, it returns one batch with all clusters. */
export function plannedBatches(plan: Plan | undefined, stage: Stage): {label: string; group?: string | undefined; names: string[]}[] {
  const clusters = plan?.campaign?.stages.find(({name}) => name === stage.name)?.clusters
  if (clusters?.length) return [{label: 'planned', names: clusters.map(({cluster}) => cluster)}]
  const batches = plan?.stages.find((one) => keyOf(one) === keyOf(stage))?.batches ?? []
  return batches.map(({group, batch, nodes}) => ({label: `${group ? group + ', ' : ''}batch ${batch}, planned`, group, names: nodes.map(({node}) => node)}))
}

/** batchesOf returns a stage's total number of batches. A running stage needs the plan, because primaries and limits split batches. */
export const batchesOf = (plan: Plan | undefined, stage: Stage): number | undefined =>
  stage.state !== 'RUNNING' ? stage.batch : plan && stage.batch + plannedBatches(plan, stage).length

export const plannedNodes = (plan: Plan | undefined, stage: Stage): number => plannedBatches(plan, stage).reduce((sum, {names}) => sum + names.length, 0)

/** followedStage is the stage that runs or, between two stages, the next one. There is none before the run begins and after it has ended. */
export function followedStage(run: Run, plan: Plan | undefined): Stage | undefined {
  if (isFinal(run) || run.state.startsWith('PENDING')) return undefined
  const next = run.stages.find((stage) => stage.state === 'PENDING')
  return openStage(run) ?? (next && plannedBatches(plan, next).length > 0 ? next : undefined)
}

/** useSpecs returns the stages of the run's playbook, which the live stream leaves out. */
export function useSpecs(id: string): (name: string) => StageSpec | undefined {
  const whole = useLoaded('spec ' + id, () => read<Run>('/runs/' + id), 0)
  return (name) => (whole.value.value?.playbook.spec as PlaybookSpec | undefined)?.stages?.find((stage) => stage.name === name)
}
