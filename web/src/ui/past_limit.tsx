import type {JSX} from 'preact'

/** PastLimit has a run go on where it would wait for nodes that are down, or for the rules of its cluster. */
export function PastLimit({rules, checked, set}: {rules?: boolean; checked: boolean; set: (checked: boolean) => void}): JSX.Element {
  return (
    <label class="check">
      <input type="checkbox" checked={checked} onChange={(event) => set(event.currentTarget.checked)} />
      Go on however many nodes are down{rules && ', and whatever the rules of the cluster say'}
    </label>
  )
}
