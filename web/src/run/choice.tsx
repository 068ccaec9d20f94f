import type {JSX} from 'preact'
import {useEffect, useMemo, useState} from 'preact/hooks'
import type {Offer, Run} from '../api/types'
import {capital, isFinal, unitOf} from '../data/runs'
import type {Column} from '../ui/table'

/** mostChosen is how many nodes a retry may name. */
export const mostChosen = 10_000

const failedStates = ['FAILED', 'UNKNOWN']
const undoneStates = [...failedStates, 'NOT_REACHED', 'INCOMPLETE', 'CANCELLED', 'ROLLED_BACK', 'ROLLBACK_FAILED']

/** Choice is the nodes that the user has chosen for a retry. */
export interface Choice {
  /** True if this user can retry the run now. */
  possible: boolean
  names: ReadonlySet<string>
  /** allows tells whether a node in this state of the run can be chosen. */
  allows: (state: string) => boolean
  set: (names: string[], chosen: boolean) => void
  clear: () => void
}

/** useChoice holds the selected nodes. It clears the selection when the run can no longer be retried. */
export function useChoice(run: Run, offers: Offer[]): Choice {
  const [names, setNames] = useState<ReadonlySet<string>>(new Set())
  const possible = offers.some((offer) => offer.verb === 'retry' && offer.nodes > 0)
  const states = isFinal(run) || run.campaign ? undoneStates : failedStates
  const clear = (): void => setNames((before) => (before.size ? new Set() : before))
  useEffect(clear, [possible, run.state])
  return useMemo(() => {
    const set = (changed: string[], chosen: boolean): void =>
      setNames((before) => {
        const next = new Set(before)
        for (const name of changed) {
          if (!chosen) next.delete(name)
          else if (next.size < mostChosen) next.add(name)
        }
        return next
      })
    return {possible, names, allows: (state) => possible && states.includes(state), set, clear}
  }, [possible, names, states])
}

/** useBoxes returns a table column of checkboxes, or no column if a retry is not possible. Shift-click selects a range. */
export function useBoxes<T>(run: Run, choice: Choice, rows: T[], nodeOf: (row: T) => {node: string; state: string}): Column<T>[] {
  const [last, setLast] = useState<T>()
  if (!choice.possible) return []
  const click = (event: MouseEvent, row: T): void => {
    event.stopPropagation() // do not open the row
    const [from, to] = [rows.indexOf(row), rows.indexOf(event.shiftKey && last !== undefined && rows.includes(last) ? last : row)].sort((a, b) => a - b)
    const range = rows.slice(from, to! + 1).map(nodeOf).filter(({state}) => choice.allows(state))
    choice.set(range.map(({node}) => node), !choice.names.has(nodeOf(row).node))
    setLast(row)
  }
  const cell = (row: T): JSX.Element | null => {
    const {node, state} = nodeOf(row)
    if (!choice.allows(state)) return null
    return <input type="checkbox" class="run-box" aria-label={`${capital(unitOf(run))} ${node}: choose for a retry`} checked={choice.names.has(node)} onClick={(event) => click(event, row)} />
  }
  return [{name: 'Retry', cell, width: 44}]
}
