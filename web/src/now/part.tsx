import type {ComponentChildren, JSX} from 'preact'
import {useState} from 'preact/hooks'

/** shown limits the rows that a part has at first, so that a long list does not push the other parts off the screen. */
const shown = 8

interface Props<T> {
  /** The anchor that the summary links to. Only lists of runs have an id. */
  id?: string
  title: string
  rows: T[]
  /** True if the rows need attention. The shortcut n moves through such rows. */
  needs?: boolean
  children: (rows: T[]) => ComponentChildren
}

/** Part is a titled list on the Now screen. */
export function Part<T>({id, title, rows, needs, children}: Props<T>): JSX.Element {
  const [all, setAll] = useState(false)
  return (
    <section id={id} class={id && 'runs'} data-needs={needs && ''}>
      <h2>
        {title} {rows.length > 0 && <span class="soft">{rows.length.toLocaleString('en')}</span>}
      </h2>
      {children(all ? rows : rows.slice(0, shown))}
      {rows.length > shown && <More all={all} of={rows.length} set={setAll} />}
    </section>
  )
}

export function More({all, of, set, label = 'Show all'}: {all: boolean; of: number; label?: string; set: (all: boolean) => void}): JSX.Element {
  return (
    <button type="button" class="plain show-all" aria-expanded={all} onClick={() => set(!all)}>
      {all ? 'Show fewer' : `${label} ${of.toLocaleString('en')}`}
    </button>
  )
}
