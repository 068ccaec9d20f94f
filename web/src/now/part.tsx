import type {ComponentChildren, JSX} from 'preact'
import {useState} from 'preact/hooks'

/** shown is how many rows a part has at first: a long one must not push the others out of sight. */
const shown = 8

interface Props<T> {
  /** Of a list of runs: the summary links to it. */
  id?: string
  title: string
  rows: T[]
  /** The key n goes through its rows. */
  needs?: boolean
  children: (rows: T[]) => ComponentChildren
}

/** Part is a titled list of Now. */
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

export function More({all, of, set}: {all: boolean; of: number; set: (all: boolean) => void}): JSX.Element {
  return (
    <button type="button" class="plain show-all" aria-expanded={all} onClick={() => set(!all)}>
      {all ? 'Show fewer' : `Show all ${of.toLocaleString('en')}`}
    </button>
  )
}
