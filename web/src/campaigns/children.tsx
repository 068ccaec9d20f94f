import type {JSX} from 'preact'
import type {Child, Run} from '../api/types'
import {pathOf} from '../clusters/links'
import {count} from '../data/runs'
import {go} from '../router'
import {State} from '../ui/state'
import {Table} from '../ui/table'

/** Attention lists the children of a campaign that wait for a person. */
export function Attention({run}: {run: Run}): JSX.Element | null {
  const {attention = [], attention_total: total = 0} = run.campaign ?? {}
  if (attention.length === 0) return null
  return (
    <section data-needs>
      <h2>
        Runs that wait for a person <span class="soft">{total}</span>
      </h2>
      <Table
        label="Runs that wait for a person"
        rows={attention}
        id={(one) => one.run_id}
        open={(one) => go('/runs/' + one.run_id)}
        columns={[
          {name: 'State', cell: (one) => <State of={one.needs === 'approval' ? 'PENDING_APPROVE' : 'PAUSED'} />},
          {name: 'Cluster', cell: (one) => <a href={'/runs/' + one.run_id}>{one.cluster}</a>},
          {name: 'To do', cell: (one) => (one.needs === 'approval' ? 'approve or reject its run' : 'resume, retry or cancel its run'), grows: true},
        ]}
      />
      {total > attention.length && (
        <p class="soft">
          and {count(total - attention.length, 'more run')}: see <a href={'/runs?campaign=' + run.id}>the runs of this campaign</a>
        </p>
      )}
    </section>
  )
}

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
        empty="No run was started in it."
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
