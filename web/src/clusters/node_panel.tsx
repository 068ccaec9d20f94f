import type {JSX} from 'preact'
import {useState} from 'preact/hooks'
import {Missing} from '../access/missing'
import {read} from '../api/client'
import type {Condition, Node, PictureNode} from '../api/types'
import {useLoaded} from '../data/load'
import {neighbourName} from '../data/nodes'
import {useMay} from '../data/rights'
import {PendingUpdates} from '../fleet/behind'
import {NodeHistory} from '../history/node'
import {StartLink} from '../playbooks/start_link'
import {Banner} from '../ui/banner'
import {CommandLine} from '../ui/command_line'
import {Confirm} from '../ui/confirm'
import {Facts, pairs} from '../ui/facts'
import {Foreseen} from '../ui/foreseen'
import {Panel} from '../ui/panel'
import {State, wordsOf} from '../ui/state'
import {Table} from '../ui/table'
import {Ago, Time} from '../ui/time'
import {findingsOf} from './condition'
import {Findings} from './findings'
import {NodeHold} from './hold'
import {pathOf, pathOfNode} from './links'
import {Lag, roleOf, Version} from './node_card'
import {lagOf, objectionOf, statusOf} from './statuses'
import {maySucceed, primariesOf, switchoverPlaybook} from './switchover'

interface Props {
  node: PictureNode
  /** All nodes of the cluster. */
  nodes: Node[]
  condition: Condition | undefined
  again: () => void
  close: () => void
}

/** NodePanel shows a node's facts, history and commands. */
export function NodePanel({node, nodes, condition, again, close}: Props): JSX.Element {
  const args = ['--cluster', node.cluster_id]
  const {upkeep, present} = node
  const current = node.silent || node.status === 'UNREACHABLE' ? undefined : upkeep
  const primaries = primariesOf(nodes)
  const stays = upkeep?.switchover?.impossible
  const switchover = (param: string, label: string) => <StartLink label={label} playbook={switchoverPlaybook} cluster={node.cluster_id} query={{[param]: node.node_id}} />
  const renamed = useLoaded('new name ' + present, async () => (present ? undefined : (await read<Node>(pathOfNode(node.cluster_id, node.node_id))).renamed_to), 0).value.value
  return (
    <Panel kind="Node" name={node.node_id} close={close}>
      <p>
        <State of={statusOf(node)} /> {node.disabled && node.status !== 'UNREACHABLE' && <State of={node.status} />}
        {node.hold && !node.disabled && <span class="soft">Its status is {wordsOf(node.status)}.</span>}
      </p>
      {node.status_reason && <p>{node.status_reason}</p>}
      {renamed && (
        <Banner like="ADDED">
          Its agent has come back as <a href={`${pathOf(node.cluster_id)}?node=${encodeURIComponent(renamed)}`}>{renamed}</a>.
        </Banner>
      )}
      {node.silent && <Banner like="UNKNOWN">These facts are stale, because the agent does not answer: {node.silent}</Banner>}
      <div class="commands node-commands">
        {primaries.includes(node) && !stays && switchover('p.from', 'Move the primary…')}
        {maySucceed(node, primaries) && switchover('p.to', 'Make it the primary…')}
        <NodeHold node={node} again={again} />
        <Commands node={node} again={again} />
      </div>
      <Findings of={findingsOf(node, condition)} />
      <Facts
        of={[
          ['observed', node.observed_ts && <Ago ts={node.observed_ts} />],
          ['role', roleOf(node)],
          ['lag', node.lag && <Lag of={node} />],
          ['version', node.store_version && <Version of={node.store_version} older={node.older} />],
          ['writes', upkeep?.driver && (current?.writes ? [current.writes.state + (current.writes.cause ? ':' : ''), current.writes.cause, current.writes.advice].join(' ') : 'unknown')],
          ['other work', current?.other_work?.map((work) => <p key={work.what}>{work.what}; began <Ago ts={work.since} />. {work.advice}</p>)],
          ['no switchover', stays],
          ['hand-over blocked', current?.hand_over_blocked],
          ['unsafe to stop', objectionOf(node)],
          ['restart due', upkeep?.needs_restart ?? (upkeep?.restart_unknown && 'unknown: ' + upkeep.restart_unknown)],
          ['reboot due', upkeep?.needs_reboot],
          ['updates', upkeep?.updates && <PendingUpdates of={upkeep.updates} />],
          ['same machine', [...(upkeep?.neighbours ?? []), ...(upkeep?.control_plane ? [{cluster: 'control plane'}] : [])].map(neighbourName).join(', ')],
          ['attributes', pairs(node.attributes)],
          ['datastore', [upkeep?.driver, node.store_id].filter(Boolean).join(', ')],
          ['probe', node.no_probe && 'none, so the health of the datastore is unknown'],
          ['gone since', !node.present && node.gone_ts && <Time ts={node.gone_ts} />],
          node.agent_url === 'http://dials-out.invalid' ? ['agent', 'it dials out, and has no port'] : ['agent', <code>{node.agent_url}</code>],
          ['agent version', node.agent_version],
          ['agent started', node.start_ts && <Time ts={node.start_ts} />],
        ]}
      />
      <NodeHistory cluster={node.cluster_id} node={node.node_id} hold={node.hold} />
      {node.shards && (
        <>
          <h3>Shards</h3>
          <Table
            label="Shards"
            rows={node.shards}
            id={(shard) => shard.id}
            empty="The node has no shards."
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
          <h3>Available actions</h3>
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

/** commandsFor returns the commands that apply to a node in its current state. */
const commandsFor = (node: Node): Command[] => [node.disabled ? enable : disable, ...(node.present ? [] : [forget])]

function Commands({node, again}: {node: Node; again: () => void}): JSX.Element | null {
  const may = useMay({permission: 'forget', cluster: node.cluster_id})
  const [chosen, setChosen] = useState<Command>()
  if (!may) return may === undefined ? <div class="commands" /> : <Missing to="disable or forget it" permission="forget" cluster={node.cluster_id} />
  const path = pathOfNode(node.cluster_id, node.node_id)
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
