import type {JSX} from 'preact'
import {useEffect, useRef, useState} from 'preact/hooks'
import {ask, problemFrom, read} from '../api/client'
import type {Cluster, DraftPlanRequest, List, Plan} from '../api/types'
import {CampaignPlanView} from '../campaigns/plan'
import {useLast, useLoaded} from '../data/load'
import {count} from '../data/runs'
import {Field, useFocusOnProblem} from '../playbooks/field'
import {givenParams, paramArgs, ParamFields, Refused, type Refusal} from '../playbooks/params'
import {PlanView} from '../start/plan'
import {CommandLine} from '../ui/command_line'
import {Problems} from '../ui/problems'
import type {Check} from './check'

/** TrialInput holds the form values for planning a draft. */
export interface TrialInput {
  playbook?: string
  cluster?: string
  pattern?: string
  params?: Record<string, string>
}

interface Props {
  text: string
  check: Check
  input: TrialInput
  setInput: (input: TrialInput) => void
  /** The parent increments this to request a plan. */
  asked: number
}

/** Trial plans a text that has not been applied. */
export function Trial({text, check, input, setInput, asked}: Props): JSX.Element {
  const loaded = useLoaded('clusters', () => read<List<Cluster>>('/clusters'), 0)
  const clusters = loaded.value.value?.items.filter((one) => one.nodes > 0)
  const documents = useLast(check.checked?.documents.length ? check.checked.documents : undefined) // the form stays while a line is half typed
  const playbooks = documents?.filter((document) => document.spec) ?? []
  const playbook = playbooks.find(({name}) => name === input.playbook) ?? playbooks[0]
  const isCampaign = playbook?.kind === 'Campaign'
  const cluster = isCampaign ? input.pattern || '*' : (input.cluster ?? (clusters?.length === 1 ? clusters[0]!.cluster_id : ''))
  const declared = playbook?.spec?.params ?? []
  const params = givenParams(declared, input.params ?? {})
  const request = {text, playbook: playbook?.name, cluster, params}
  const what = JSON.stringify(request)
  const isValid = check.isCurrent && check.checked?.problems.length === 0
  const isReady = isValid && playbook !== undefined && cluster !== ''

  const [planned, setPlanned] = useState<{of: string; plan: Plan}>()
  const [refusal, setRefusal] = useState<Refusal>()
  const [planning, setPlanning] = useState(false)
  const form = useFocusOnProblem(refusal)
  const makePlan = async (): Promise<void> => {
    setPlanning(true)
    try {
      setPlanned({of: what, plan: await ask<Plan>('/drafts/plan', request satisfies DraftPlanRequest)})
      setRefusal(undefined)
    } catch (error) {
      setPlanned(undefined)
      setRefusal({of: what, params, problem: problemFrom(error)})
    }
    setPlanning(false)
  }
  const answered = useRef(0)
  useEffect(() => {
    if (answered.current === asked || !check.isCurrent || !clusters) return
    answered.current = asked
    if (isReady) void makePlan()
  })

  const plan = planned?.of === what ? planned.plan : undefined
  return (
    <>
      <h2>Plan of your text</h2>
      <Problems of={[loaded]} />
      {!!check.checked?.problems.length && <p class="warning">Correct the problems of the text first.</p>}
      {isValid && !playbook && <p class="empty">The text has no playbook or campaign to plan.</p>}
      {playbook && (
        <form
          class="start"
          noValidate
          ref={form}
          onSubmit={(event) => {
            event.preventDefault()
            void makePlan()
          }}
        >
          {playbooks.length > 1 && (
            <Field label="Playbook" value={playbook.name} set={(playbook) => setInput({...input, playbook})} choices={playbooks.map(({name}) => [name, name])} />
          )}
          {isCampaign ? (
            <Field label="Clusters" hint="A pattern of their names, such as shop-*." placeholder="*" value={input.pattern ?? ''} set={(pattern) => setInput({...input, pattern})} />
          ) : (
            <Field
              label="Cluster"
              value={cluster}
              set={(cluster) => setInput({...input, cluster})}
              choices={[['', ''], ...(clusters ?? []).map((one): [string, string] => [one.cluster_id, `${one.cluster_id} (${count(one.nodes, 'node')})`])]}
            />
          )}
          <ParamFields of={declared} values={params} set={(name, value) => setInput({...input, params: {...input.params, [name]: value}})} refusal={refusal} />
          <button disabled={planning || !isReady}>{planning ? 'Planning…' : planned ? 'Plan again' : 'Show the plan'}</button>
          {planned && !plan && <p class="soft">The text or a value has changed since the last plan.</p>}
        </form>
      )}
      {refusal?.of === what && <Refused by={refusal.problem} params={declared} />}
      {plan && (plan.campaign ? <CampaignPlanView plan={plan} campaign={plan.campaign}>{null}</CampaignPlanView> : <PlanView plan={plan}>{null}</PlanView>)}
      {playbook && <CommandLine args={['plan', playbook.name, '-f', 'FILE', ...(cluster && cluster !== '*' ? ['--cluster', cluster] : []), ...paramArgs(params)]} />}
    </>
  )
}
