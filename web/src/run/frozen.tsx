import type {JSX} from 'preact'
import {read} from '../api/client'
import type {Cluster, List, Run} from '../api/types'
import {useLoaded} from '../data/load'
import {Time} from '../ui/time'

/** Frozen warns about active freezes that would block the run if it continued now. */
export function Frozen({run}: {run: Run}): JSX.Element {
  const cluster = useLoaded('clusters', () => read<List<Cluster>>('/clusters'), 0).value.value?.items.find(({cluster_id}) => cluster_id === run.cluster)
  const holding = run.override_freeze ? [] : (cluster?.freezes ?? [])
  return (
    <>
      {holding.map(({name, reason, until_ts}) => (
        <p key={name} class="warning">
          Freeze {name} is in effect{reason && ` (${reason})`}. The run waits until {until_ts ? <Time ts={until_ts} /> : 'it is deleted'}, and then goes on by itself.
        </p>
      ))}
    </>
  )
}
