import type {JSX} from 'preact'
import {query, setQuery} from '../router'

/** pageSize is how many clusters, lanes or events are shown at a time. */
export const pageSize = 100

/** firstOf reads the offset of a page's first row from the named query parameter. */
export const firstOf = (name: string, otherwise = 0): number => Math.max(0, parseInt(query.value.get(name) ?? `${otherwise}`) || 0)

interface Props {
  title: string
  total: number
  /** The query parameter that stores the offset of the first row. */
  name: string
  first: number
  finds?: boolean
}

/** Paged shows the heading of a long list, with a page selector. */
export function Paged({title, total, name, first, finds}: Props): JSX.Element {
  const find = query.value.get('find') ?? ''
  return (
    <div class="title">
      <h2>
        {title} <span class="soft">{total.toLocaleString('en')}</span>
      </h2>
      <div class="commands">
        {finds && <input type="search" data-find aria-label="find" value={find} placeholder="a part of the name" onInput={(event) => setQuery({find: event.currentTarget.value, [name]: ''})} />}
        {(total > pageSize || first > 0) && (
          <label class="check">
            page
            <input type="number" min={1} max={Math.ceil(total / pageSize)} value={Math.floor(first / pageSize) + 1} onChange={(event) => setQuery({[name]: `${(+event.currentTarget.value - 1) * pageSize}`})} />
            of {Math.ceil(total / pageSize)}
          </label>
        )}
      </div>
    </div>
  )
}
