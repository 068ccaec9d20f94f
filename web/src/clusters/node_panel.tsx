import type {JSX} from 'preact'
import {useState} from 'preact/hooks'
import type {Node} from '../api/types'
import {useMay} from '../data/rights'
import {NodeHistory} from '../history/node'
import {CommandLine} from '../ui/command_line'
import {Confirm} from '../ui/confirm'
import {Facts, pairs} from '../ui/facts'
import {Foreseen} from '../ui/foreseen'
import {Mark} from '../ui/mark'
import {Panel} from '../ui/panel'
import {State} from '../ui/state'
import {Table} from '../ui/table'
import {Time} from '../ui/time'
import {LastSeen} from './last_seen'
import {lagOf, statusOf} from './statuses'

interface Props {
  node: Node
  again: () => void
  close: () => void
}

/** NodePanel is what is known of a node, and what can be done about it. */
export function NodePanel({node, again, close}: Props): JSX.Element {
  const args = ['--cluster', node.cluster_id]
  return (
    <Panel kind="Node" name={node.node_id} close={close}>
      <p>
        <State of={statusOf(node)} /> {node.disabled && node.status !== 'UNREACHABLE' && <State of={node.status} />}
      </p>
      {node.status_reason && <p>{node.status_reason}</p>}
      <Commands node={node} again={again} />
      <Facts
        of={[
          ['cluster', node.cluster_id],
          ['role', node.role?.toLowerCase()],
          ['attributes', pairs(node.attributes)],
          ['datastore', [node.store_id, node.store_version && 'version ' + node.store_version].filter(Boolean).join(', ')],
          ['probe', node.no_probe && 'none: nothing says whether the datastore is healthy'],
          ['last seen', <LastSeen of={node} />],
          ['agent', <Mark like={node.present ? 'HEALTHY' : 'UNREACHABLE'}>{node.present ? 'there' : 'gone'}</Mark>],
          ['gone since', !node.present && node.gone_ts && <Time ts={node.gone_ts} />],
          node.agent_url === 'http://dials-out.invalid' ? ['port', 'none: it dials out'] : ['at', <code>{node.agent_url}</code>],
          ['version', node.agent_version],
          ['started', node.start_ts && <Time ts={node.start_ts} />],
        ]}
      />
      <NodeHistory cluster={node.cluster_id} node={node.node_id} />
      {node.shards && (
        <>
          <h3>Shards</h3>
          <Table
            label="Shards"
            rows={node.shards}
            id={(shard) => shard.id}
            empty="It has none."
            columns={[
              {name: 'Shard', cell: (shard) => shard.id, grows: true},
              {name: 'Role', cell: (shard) => shard.role?.toLowerCase()},
              {name: 'Lag', cell: lagOf, number: true},
            ]}
          />
        </>
      )}
      {node.kinds && (
        <>
          <h3>Actions that it can carry out</h3>
          <ul class="plain">
            {node.kinds.map((kind) => (
              <li key={kind}>
                <code>{kind}</code>
              </li>
            ))}
          </ul>
        </>
      )}
      <CommandLine args={['node', 'get', node.node_id, ...args]} />
    </Panel>
  )
}

interface Command {
  name: string
  title: string
  method: string
  path: string
  danger: boolean
  reason?: boolean
}

const disable: Command = {name: 'disable', title: 'Disable', method: 'POST', path: '/disable', danger: true, reason: true}
const enable: Command = {name: 'enable', title: 'Enable', method: 'POST', path: '/enable', danger: false}
const forget: Command = {name: 'forget', title: 'Forget', method: 'DELETE', path: '', danger: true}

/** commandsFor are those that a node takes as it is. */
const commandsFor = (node: Node): Command[] => [node.disabled ? enable : disable, ...(node.present ? [] : [forget])]

function Commands({node, again}: {node: Node; again: () => void}): JSX.Element | null {
  const may = useMay({permission: 'forget', cluster: node.cluster_id})
  const [chosen, setChosen] = useState<Command>()
  if (!may) return may === undefined ? <div class="commands" /> : null
  const path = `/clusters/${encodeURIComponent(node.cluster_id)}/nodes/${encodeURIComponent(node.node_id)}`
  return (
    <div class="commands">
      {commandsFor(node).map((command) => (
        <button key={command.name} type="button" class={command.danger ? 'danger' : 'main'} onClick={() => setChosen(command)}>
          {command.title}…
        </button>
      ))}
      {chosen && (
        <Confirm
          title={`${chosen.title} ${node.node_id}?`}
          facts={[
            ['cluster', <b>{node.cluster_id}</b>],
            ['node', node.node_id],
            ['status', <State of={statusOf(node)} />],
            ...(node.role ? ([['role', node.role.toLowerCase()]] as [string, string][]) : []),
          ]}
          consequence={<Foreseen path={path + chosen.path} />}
          action={chosen.title}
          danger={chosen.danger}
          reason={chosen.reason ? 'optional' : 'none'}
          line={(reason) => ['node', chosen.name, node.node_id, '--cluster', node.cluster_id, ...(reason ? ['--reason', reason] : [])]}
          send={async ({reason, write}) => {
            try {
              await write(chosen.method, path + chosen.path, reason ? {reason} : undefined)
            } finally {
              again()
            }
          }}
          close={() => setChosen(undefined)}
        />
      )}
    </div>
  )
}
