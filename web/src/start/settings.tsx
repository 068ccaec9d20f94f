import type {JSX} from 'preact'
import type {Forecast, SettingChange, SomeNodes, StartReport} from '../api/types'
import {type Column, Table} from '../ui/table'

export const listed = ({nodes, count}: SomeNodes): string => nodes.join(', ') + (count > nodes.length ? ` and ${count - nodes.length} more` : '')

const among = (all: number, some: SomeNodes): string => (some.count === all && all > 1 ? `all ${all} nodes` : listed(some))

/** forecastChanges shows which settings a run would change. A refused run never says that nothing changes, because its server may not even start. */
export function forecastChanges({nodes, changes, more_changes, not_checked}: Forecast, refused: boolean): JSX.Element | false {
  if (!changes) return nodes > 0 && !not_checked && !refused && <p class="soft">The restart changes no setting.</p>
  return <Changes title="The restart changes these settings" before="Now" rows={changes} more={more_changes} extra={[{name: 'Nodes', cell: (some) => among(nodes, some)}]} />
}

/** ForecastView shows the changes of a forecast, and what it could not check. */
export function ForecastView({of, refused}: {of: Forecast; refused: boolean}): JSX.Element {
  return (
    <>
      {forecastChanges(of, refused)}
      {of.not_checked?.map((gap) => (
        <p key={gap.why} class="soft">
          Settings not checked on {among(of.nodes, gap)}: {gap.why}
        </p>
      ))}
    </>
  )
}

/** StartReportView shows what a restart did to one node. */
export function StartReportView({of: {changes = [], more_changes, harms = [], not_checked}}: {of: StartReport}): JSX.Element {
  return (
    <>
      <Changes title="The restart has changed these settings" before="Before" rows={changes} more={more_changes} />
      {harms.map(({cause, advice}) => (
        <p key={cause} class="warning">
          {cause} {advice}
        </p>
      ))}
      {not_checked ? <p class="soft">Settings not checked: {not_checked}</p> : changes.length + harms.length === 0 && <p class="soft">The restart has changed no setting.</p>}
    </>
  )
}

interface ChangesProps<T> {
  title: string
  /** The heading of the column with the old values. */
  before: string
  rows: T[]
  more: number | undefined
  extra?: Column<T>[]
}

function Changes<T extends SettingChange>({title, before, rows, more, extra = []}: ChangesProps<T>): JSX.Element | null {
  if (rows.length === 0) return null
  const columns: Column<T>[] = [
    {name: 'Setting', cell: (change) => <code>{change.name}</code>},
    ...extra,
    {name: before, cell: (change) => (change.hidden ? '(hidden)' : (change.before ?? '""')), when: true},
    {name: 'After', cell: valueAfter, when: true},
  ]
  return (
    <section class="setting-changes">
      <h3>{title}</h3>
      <Table label={title} columns={columns} rows={rows} id={(change) => JSON.stringify(change)} />
      {more && <p class="soft">and {more} more</p>}
    </section>
  )
}

function valueAfter({after = '""', after_unknown, hidden, file, line}: SettingChange): string {
  if (after_unknown) return '(its configured value)'
  if (hidden) return line ? `(see ${file}:${line})` : '(changed)'
  return after
}
