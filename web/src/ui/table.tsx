import type {ComponentChildren, JSX} from 'preact'
import {useLayoutEffect, useRef, useState} from 'preact/hooks'

export interface Column<T> {
  name: string
  cell: (row: T) => ComponentChildren
  /** The column is hidden on narrow screens. */
  wide?: boolean
  /** The column holds a time, or another value that needs its heading. On a phone it remains visible, with the column's name as a prefix. */
  when?: boolean
  /** The column holds numbers, and is right-aligned. */
  number?: boolean
  /** The column takes all remaining width. */
  grows?: boolean
  /** A fixed width in pixels, to align the columns of stacked tables. */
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

/** A table with more rows than this renders only the visible rows, and gives them a fixed height. */
const many = 200
const rowHeight = 30
const around = 12 // extra rows to render above and below the visible rows

/** isLong reports whether a table has so many rows that each row is limited to one line. */
export const isLong = (rows: unknown[]): boolean => rows.length > many

/** Table shows rows with keyboard navigation: j and k move between rows, and Enter opens a row. */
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
