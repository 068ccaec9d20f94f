import type {ComponentChildren, JSX} from 'preact'
import {useLayoutEffect, useRef, useState} from 'preact/hooks'

export interface Column<T> {
  name: string
  cell: (row: T) => ComponentChildren
  /** Left out where the screen is narrow. */
  wide?: boolean
  /** A time. Unlike a wide column it stays on a phone, with its name before it. */
  when?: boolean
  /** Numbers are aligned on their right. */
  number?: boolean
  /** As much width as there is. */
  grows?: boolean
  /** The same in several tables, in pixels: what is below each other is aligned. */
  width?: number
}

interface Props<T> {
  label: string
  columns: Column<T>[]
  rows: T[]
  id: (row: T) => string
  open?: (row: T) => void
  selected?: string | undefined
  empty?: ComponentChildren
}

/** Above this, only the rows that are seen exist, and all are of one height. */
const many = 200
const rowHeight = 30
const around = 12 // rows that exist above and below those that are seen

/** isLong tells whether each of these rows gets one line only. */
export const isLong = (rows: unknown[]): boolean => rows.length > many

/** Table has rows that j and k go through, and Enter opens. */
export function Table<T>({label, columns, rows, id, open, selected, empty}: Props<T>): JSX.Element {
  const box = useRef<HTMLDivElement>(null)
  const [top, setTop] = useState(0)
  const [height, setHeight] = useState(600)
  const long = isLong(rows)
  useLayoutEffect(() => {
    if (long && box.current) setHeight(box.current.clientHeight)
  }, [long])
  if (rows.length === 0) return <p class="empty">{empty ?? 'None.'}</p>
  const first = long ? Math.max(0, Math.min(Math.floor(top / rowHeight), rows.length - 1) - around) : 0
  const last = long ? Math.min(rows.length, Math.ceil((top + height) / rowHeight) + around) : rows.length
  return (
    <div
      class={long ? 'table long' : 'table'}
      ref={box}
      tabIndex={long ? 0 : undefined}
      role={long ? 'region' : undefined}
      aria-label={long ? label : undefined}
      onScroll={long ? (event) => setTop(event.currentTarget.scrollTop) : undefined}
    >
      <table aria-label={label} aria-rowcount={rows.length + 1}>
        <thead>
          <tr>
            {columns.map((column) => (
              <th key={column.name} scope="col" class={classOf(column)} style={column.width ? {width: `${column.width}px`} : undefined}>
                {column.name}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {first > 0 && <Space rows={first} />}
          {rows.slice(first, last).map((row, i) => (
            <tr
              key={id(row)}
              aria-rowindex={first + i + 2}
              aria-current={selected === id(row) || undefined}
              class={open && 'opens'}
              data-row={open && ''}
              tabIndex={open && -1}
              onClick={open && ((event) => (event.target as Element).closest('a, button') || getSelection()?.toString() || open(row))}
            >
              {columns.map((column) => (
                <td key={column.name} class={classOf(column)} data-name={column.number || column.when ? column.name : undefined}>
                  {column.grows ? column.cell(row) : <span class="fit">{column.cell(row)}</span>}
                </td>
              ))}
            </tr>
          ))}
          {last < rows.length && <Space rows={rows.length - last} />}
        </tbody>
      </table>
    </div>
  )
}

function Space({rows}: {rows: number}): JSX.Element {
  return <tr aria-hidden="true" style={{height: `${rows * rowHeight}px`}} />
}

function classOf<T>(column: Column<T>): string | undefined {
  return [column.wide && 'wide', column.when && 'when', column.number && 'number', column.grows && 'grows'].filter(Boolean).join(' ') || undefined
}
