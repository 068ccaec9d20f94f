import type {JSX} from 'preact'
import {useState} from 'preact/hooks'
import {query} from '../router'

/** FilterToggle folds the other children of its form on a phone, so that the content comes first. It counts the filters in use. */
export function FilterToggle({names}: {names: readonly string[]}): JSX.Element {
  const [open, setOpen] = useState(false)
  const used = names.filter((name) => query.value.has(name)).length
  return (
    <button type="button" class="filter-toggle" aria-expanded={open} onClick={() => setOpen(!open)}>
      Filter {used > 0 && <span class="chip busy">{used} in use</span>}
    </button>
  )
}
