import type {JSX} from 'preact'
import {useState} from 'preact/hooks'
import {ask} from '../api/client'
import type {Differences} from '../api/types'
import {useLast, useLoaded} from '../data/load'
import {setQuery} from '../router'
import {ForecastView, listed} from '../start/settings'
import {CommandLine} from '../ui/command_line'
import {Message} from '../ui/message'
import {Problems} from '../ui/problems'
import {Ago} from '../ui/time'
import {pathOf} from './links'

/** ClusterDifferences shows in what the nodes of a cluster differ. It does not poll, because it asks the servers for their settings. */
export function ClusterDifferences({cluster}: {cluster: string}): JSX.Element {
  const [round, setRound] = useState(0)
  const get = async () => ({...(await ask<Differences>(pathOf(cluster) + '/differences?settings=true', undefined)), read: Date.now()})
  const loaded = useLoaded('differences ' + round, get, 0)
  const shown = useLast(loaded.value.value)
  return (
    <section class="differences" aria-label="Differences">
      <div class="title">
        <p class="soft">{shown && <>Versions, attributes and settings, read <Ago ts={shown.read} />.</>}</p>
        <button type="button" onClick={() => setRound(round + 1)}>
          Read again
        </button>
      </div>
      <Problems of={[loaded]} />
      {shown && shown.columns.length > 0 && <Matrix of={shown} />}
      <div class="soft">{shown?.notes?.map((note) => <p key={note}>{note}</p>)}</div>
      {shown?.restart && (
        <section class="card">
          <h2>What the next restart changes</h2>
          {shown.harms?.map((harm) => <p key={harm.message} class="warning"><Message of={harm} /></p>)}
          <ForecastView of={shown.restart} refused={Boolean(shown.harms)} />
        </section>
      )}
      <CommandLine args={['cluster', 'compare', cluster]} />
    </section>
  )
}

/** Matrix can have any number of columns, so it scrolls sideways, unlike other tables. */
function Matrix({of: {columns, rows}}: {of: Differences}): JSX.Element {
  return (
    <div class="compared" role="region" aria-label="Values that differ" tabIndex={0}>
      <table>
        <thead>
          <tr>
            <th scope="col">Node</th>
            {columns.map(({kind, name}) => (
              <th key={kind + name} scope="col">
                {kind} <code>{name === kind ? 'datastore' : name}</code>
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {rows.map((row) => (
            <tr key={row.nodes[0]} class="opens" data-row tabIndex={-1} onClick={() => getSelection()?.toString() || setQuery({node: row.nodes[0]})}>
              <th scope="row">
                {listed(row)} <span class="soft">{row.role?.toLowerCase()}</span>
              </th>
              {row.cells.map(({value, marked}, i) => (
                <td key={i}>{marked ? <mark title="not the most common value">{value}</mark> : (value ?? <span class="soft" title="unknown, or does not apply">–</span>)}</td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  )
}
