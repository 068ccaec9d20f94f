import type {JSX} from 'preact'
import {pathWith, read} from '../api/client'
import type {PlaybookStats, Run} from '../api/types'
import {now} from '../data/clock'
import {useLoaded} from '../data/load'
import {count, isFinal} from '../data/runs'
import {comparison, isLate, roughly} from './figures'

/** Usually compares an active run's duration with earlier runs of the same playbook and cluster. Retried runs are not comparable. */
export function Usually({run}: {run: Run}): JSX.Element | null {
  const isUnderWay = run.start_ts && !isFinal(run) && !run.stages.some((stage) => stage.pass === 'retry')
  return isUnderWay ? <Compared run={run} since={Date.parse(run.start_ts!)} /> : null
}

function Compared({run, since}: {run: Run; since: number}): JSX.Element | null {
  const path = '/playbooks/' + encodeURIComponent(run.playbook.name)
  const usual = useLoaded(`usual ${path} ${run.cluster}`, () => read<PlaybookStats>(path + '/stats', {cluster: run.cluster, brief: 'true'}), 0).value.value?.usual
  if (!usual) return null
  const past = now.value - since
  const isSubset = Boolean(run.where || run.nodes)
  const late = isLate(usual.median_ms, past)
  if (run.activity === 'WAITING' && !late) return null // the usual duration would read like an estimate
  return (
    <p class="usually">
      <span class={late ? 'late' : undefined}>
        {late && 'Longer than usual: '}
        {comparison(usual.median_ms, past)}.
      </span>{' '}
      <a href={pathWith(path, {cluster: run.campaign ? undefined : run.cluster})} title={`They took from ${roughly(usual.shortest_ms)} to ${roughly(usual.longest_ms)}.`}>
        See {count(usual.runs, 'earlier run')}
      </a>
      {isSubset && '. This run covers only some of the nodes.'}
    </p>
  )
}
