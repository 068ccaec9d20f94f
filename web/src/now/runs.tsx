import type {JSX} from 'preact'
import {pathWith, read} from '../api/client'
import type {List, Run, RunNode} from '../api/types'
import {RunLink} from '../campaigns/mark'
import {pathOf} from '../clusters/links'
import {useLoaded} from '../data/load'
import {useMay} from '../data/rights'
import {capital, count, isFinal, needsApproval, needsConfirmation, placeOf, outagesOf, unitOf} from '../data/runs'
import {isOwn} from '../data/status'
import {go} from '../router'
import {hasAlarm, listedState} from '../run/figures'
import {RunMessage} from '../run/writes'
import {Fold} from '../ui/fold'
import {State} from '../ui/state'
import {Table} from '../ui/table'
import {Ago} from '../ui/time'
import {Part} from './part'
import {needsPerson, unknownOf} from './picture'
import {StageBar} from './progress'

/** A list with more runs than this does not name the nodes with unknown results, because that takes one request per run. */
const maxNamed = 20

/** Runs is one list of runs on the Now screen. All these lists have the same columns, so that they line up. */
export function Runs({id, title, runs, open = []}: {id: string; title: string; runs: Run[]; open?: Run[]}): JSX.Element | null {
  const needs = id === 'person'
  if (runs.length === 0) return null
  return (
    <Part id={id} title={title} rows={runs} needs={needs}>
      {(rows) => (
        <Table
          label={title}
          rows={rows}
          id={(run) => run.id}
          open={(run) => go('/runs/' + run.id)}
          columns={[
            {name: 'State', cell: (run) => <State of={listedState(run)} />},
            {name: 'Run', cell: (run) => <><RunLink run={run} /> <span class="place">{placeOf(run)}</span></>},
            {name: needs ? 'What to do' : 'Why', cell: (run) => <Why run={run} open={open} needs={needs} named={rows.length <= maxNamed} />, grows: true},
            {name: 'Progress', cell: (run) => <StageBar run={run} />, wide: true},
            {name: 'When', cell: (run) => <Ago ts={sinceOf(run)} />, when: true},
          ]}
        />
      )}
    </Part>
  )
}

function sinceOf(run: Run): string {
  if (isFinal(run) && run.end_ts) return run.end_ts
  return outagesOf(run)[0]?.since ?? (needsPerson(run) || run.activity === 'WAITING' ? run.waiting?.since : run.state === 'PENDING' ? run.queued_ts : run.start_ts) ?? run.created_ts
}

function Why({run, open, needs, named}: {run: Run; open: Run[]; needs: boolean | undefined; named: boolean}): JSX.Element {
  const waiting = run.campaign ? open.filter((child) => child.parent?.run_id === run.id && child.activity === 'WAITING').length : 0
  return (
    <>
      {needs && (
        <div class="to-do">
          <ToDo run={run} named={named} />
        </div>
      )}
      <Fold>
        <RunMessage run={run} />
        {waiting > 0 && <span class="cause"> {waiting} of its runs {waiting === 1 ? 'waits' : 'wait'}</span>}
      </Fold>
    </>
  )
}

function ToDo({run, named}: {run: Run; named: boolean}): JSX.Element {
  if (hasAlarm(run)) return <>Restore writes</>
  if (run.waiting?.data?.code === 'other_work') return <>Check the other work on {run.waiting.node}</>
  if (needsConfirmation(run)) return <IfAllowed run={run} asks={named} permission="control" does="confirm or cancel it" />
  if (needsApproval(run)) return isOwn(run) ? <>Have somebody else approve it</> : <IfAllowed run={run} asks={named} permission="approve" does="approve or reject it" />
  if (run.activity === 'OVERDUE') return <>Look at <a class="in-text" href={pathWith(pathOf(run.cluster), {node: run.hold!.node})}>{run.hold!.node}</a></>
  if (run.campaign?.attention_total) return <>Look at {count(run.campaign.attention_total, 'waiting run')}</>
  if (unknownOf(run) === 0 && run.state !== 'PAUSED' && run.waiting?.node) return <>Look at <a class="in-text" href={pathWith(pathOf(run.cluster), {node: run.waiting.node})}>{run.waiting.node}</a></>
  if (unknownOf(run) === 0) return <IfAllowed run={run} asks={named} permission="control" does="resume or cancel it" />
  return (
    <>
      Look at {count(unknownOf(run), unitOf(run))} with an unknown result{named && <Unknown run={run} />}
    </>
  )
}

/** IfAllowed tells the user to do something only if they may. Without `asks`, it saves the request, and addresses nobody. */
function IfAllowed({run, asks, permission, does}: {run: Run; asks: boolean; permission: string; does: string}): JSX.Element {
  const may = useMay(...(asks ? [{permission, cluster: run.cluster, playbook: run.playbook.name}] : []))
  return <>{asks && may ? capital(does) : `Waits for an ${permission === 'approve' ? 'approver' : 'operator'}`}</>
}

/** Unknown links to the first few nodes whose result is unknown. */
function Unknown({run}: {run: Run}): JSX.Element {
  const nodes = useLoaded(`unknown ${run.id} ${run.counts.UNKNOWN}`, () => read<List<RunNode>>(`/runs/${run.id}/nodes`, {state: 'UNKNOWN', limit: 3}), 0)
  const names = nodes.value.value?.items.map(({node}) => node) ?? []
  if (names.length === 0 && run.waiting?.for === 'unsettled' && run.waiting.node) names.push(run.waiting.node)
  return (
    <>
      {names.map((node, i) => (
        <span key={node}>
          {i ? ', ' : ': '}
          <a class="in-text" href={pathWith('/runs/' + run.id, {node})}>
            {node}
          </a>
        </span>
      ))}
      {names.length > 0 && unknownOf(run) > names.length && ', …'}
    </>
  )
}
