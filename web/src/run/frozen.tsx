import type {JSX} from 'preact'
import {read} from '../api/client'
import type {Cluster, Freeze, List, Run} from '../api/types'
import {useAll} from '../data/all'
import {useLoaded} from '../data/load'
import {isFor} from '../now/picture'
import {Time} from '../ui/time'

/** Frozen warns of the freezes that will hold a run if it goes on now. */
export function Frozen({run}: {run: Run}): JSX.Element {
  const freezes = useAll<Freeze>('/freezes', {}, 10_000).value.value ?? []
  const cluster = useLoaded('clusters', () => read<List<Cluster>>('/clusters'), 0).value.value?.items.find(({cluster_id}) => cluster_id === run.cluster)
  const holding = cluster && !run.override_freeze ? freezes.filter((freeze) => freeze.now?.holds && isFor(freeze, cluster)) : []
  return (
    <>
      {holding.map(({name, spec, now}) => (
        <p key={name} class="warning">
          Freeze {name} is in effect{spec.reason && ` (${spec.reason})`}. The run waits until {now?.until_ts ? <Time ts={now.until_ts} /> : 'it is deleted'}, and then goes on by itself.
        </p>
      ))}
    </>
  )
}
