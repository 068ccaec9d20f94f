import type {JSX} from 'preact'
import type {Child} from '../api/types'
import {pathOf} from '../clusters/links'
import {go} from '../router'
import {State} from '../ui/state'
import {Table} from '../ui/table'

/** Children are the runs that a campaign has started in one cluster, the newest first. */
export function Children({cluster, of = []}: {cluster: string; of: Child[] | undefined}): JSX.Element {
  return (
    <>
      <h3>Runs</h3>
      <Table
        label={'Runs in ' + cluster}
        rows={of.filter((child) => child.state).toReversed()}
        id={(child) => child.run_id}
        open={(child) => go('/runs/' + child.run_id)}
        empty="The campaign has not started a run in this cluster."
        columns={[
          {name: 'State', cell: (child) => <State of={child.state!} />},
          {name: 'Run', cell: (child) => <a href={'/runs/' + child.run_id}>{`${child.playbook}, revision ${child.revision}`}</a>, grows: true},
          {name: 'Stage', cell: (child) => child.stage},
        ]}
      />
      <p>
        <a href={pathOf(cluster)}>Nodes and rules of {cluster}</a>
      </p>
    </>
  )
}
