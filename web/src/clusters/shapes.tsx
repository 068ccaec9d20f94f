// The ways to draw a cluster. The server chooses one.

import type {JSX} from 'preact'
import type {Picture, PictureShard} from '../api/types'
import {count} from '../data/runs'
import {Lag, NodeCard, NodeCards, type Cards} from './node_card'

interface Props {
  picture: Picture
  cards: Cards
}

/** At most this many secondaries fit side by side. If there are more, they share one box with one line to the primary. */
const maxBranches = 4

function Tree({shard, named, cards}: {shard: PictureShard; named: boolean; cards: Cards}): JSX.Element {
  const names = (copies: typeof shard.copies): string[] => copies.map((copy) => copy.node)
  const known = shard.copies.filter((copy) => copy.role === 'PRIMARY')
  const primaries = known.filter((copy) => !copy.last || known.every(({last}) => last)) // a dead primary stays on top until it has a successor
  const others = shard.copies.filter((copy) => !primaries.includes(copy))
  const linked = others.filter((copy) => copy.source)
  // The horizontal line reaches from the primary, in the middle, to the outermost branches.
  const centres = [50, ...linked.map((copy) => ((others.indexOf(copy) + 0.5) * 100) / others.length)]
  const bus = {'--left': Math.min(...centres) + '%', '--right': 100 - Math.max(...centres) + '%'}
  return (
    <figure class="tree" style={{'--width': Math.max(1, Math.min(others.length, 2 * maxBranches), primaries.length)}}>
      {(named || shard.one_zone) && (
        <figcaption>
          {named && 'shard ' + shard.id} {shard.one_zone && <span class="chip warn">all in zone {shard.one_zone}</span>}
        </figcaption>
      )}
      <div class="top">
        {primaries.map(({node}) => (
          <NodeCard key={node} name={node} cards={cards} />
        ))}
      </div>
      {others.length > maxBranches ? (
        <>
          {linked.length > 0 && (
            <div class="box" role="group" aria-label={'copies of ' + linked[0]!.source}>
              <NodeCards names={names(linked)} cards={cards} />
            </div>
          )}
          <NodeCards names={names(others.filter((copy) => !copy.source))} cards={cards} />
        </>
      ) : (
        <ol class={linked.length ? 'branches linked' : 'branches'} style={bus}>
          {others.map((copy) => (
            <li key={copy.node} class={copy.source ? (copy.behind ? 'linked late' : 'linked') : undefined}>
              <span class="edge" title={copy.source && 'copies from ' + copy.source}>
                {copy.source && copy.lag && (
                  <span>
                    <Lag of={copy} />
                  </span>
                )}
              </span>
              <NodeCard name={copy.node} cards={cards} linked={Boolean(copy.source)} />
            </li>
          ))}
        </ol>
      )}
    </figure>
  )
}

function Trees({picture: {shards = [], nodes}, cards}: Props): JSX.Element {
  const drawn = new Set(shards.flatMap((shard) => shard.copies.map((copy) => copy.node)))
  return (
    <>
      <div class="trees">
        {shards.map((shard) => (
          <Tree key={shard.id} shard={shard} named={shards.length > 1} cards={cards} />
        ))}
      </div>
      <NodeCards names={nodes.map((node) => node.node_id).filter((name) => !drawn.has(name))} cards={cards} />
    </>
  )
}

function Matrix({picture: {shards = [], shard_count: all, nodes}, cards}: Props): JSX.Element {
  const names = nodes.map((node) => node.node_id)
  return (
    <div class={names.length > 5 ? 'matrix' : 'matrix few'}>
      <NodeCards names={names} cards={cards} />
      <table aria-label="Shards by nodes">
        <thead>
          <tr>
            {['Shard', ...names].map((name) => (
              <th key={name} scope="col" title={name}>
                <span>{name}</span>
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {shards.map(({id, copies}) => (
            <tr key={id}>
              <th scope="row" title={id}>
                {id}
              </th>
              {names.map((name) => {
                const copy = copies.find((one) => one.node === name)
                const role = copy?.role?.toLowerCase() ?? 'copy'
                const kind = !copy ? '' : copy.last ? 'lost' : copy.behind ? 'late' : role === 'primary' ? role : 'copy'
                return (
                  <td key={name} class={kind}>
                    {copy && <span>{copy.last ? 'was ' + role : copy.lag ? <Lag of={copy} /> : role}</span>}
                  </td>
                )
              })}
            </tr>
          ))}
        </tbody>
      </table>
      {all > shards.length && <p class="soft">And {count(all - shards.length, 'more shard')}. Click a node to see all its shards.</p>}
    </div>
  )
}

function Zones({picture: {nodes}, cards}: Props): JSX.Element {
  const zones = [...new Set(nodes.map((node) => node.zone))].sort()
  return (
    <div class="trees">
      {zones.map((zone) => (
        <figure key={zone} class="tree">
          {zones.length > 1 && <figcaption>{zone ? 'zone ' + zone : 'no zone'}</figcaption>}
          <NodeCards names={nodes.filter((node) => node.zone === zone).map((node) => node.node_id)} cards={cards} />
        </figure>
      ))}
    </div>
  )
}

function Summary({picture: {roles, zones, versions, total, exceptions = [], unusual = 0}, cards}: Props): JSX.Element {
  return (
    <>
      <div class="tallies">
        {Object.entries({Roles: roles, Zones: zones, Versions: versions}).map(
          ([name, tallies]) =>
            tallies && (
              <figure key={name}>
                <figcaption>{name}</figcaption>
                {tallies.map(({value, nodes, older}) => (
                  <p key={value} class={older ? 'warn' : 'idle'} style={{'--share': (100 * nodes) / total + '%'}}>
                    <span>
                      {(tallies === roles ? value.toLowerCase() : value) || 'others'} {older && <span class="older">older</span>}
                    </span>
                    {nodes.toLocaleString('en')}
                  </p>
                ))}
              </figure>
            ),
        )}
      </div>
      <p class="soft">{unusual ? `Nodes that stand out: ${unusual.toLocaleString('en')}${unusual > exceptions.length ? ', the worst first' : ''}` : 'No node stands out.'}</p>
      <NodeCards names={exceptions} cards={cards} />
    </>
  )
}

export const shapes: Record<Picture['shape'], (props: Props) => JSX.Element> = {trees: Trees, matrix: Matrix, nodes: Zones, summary: Summary}
