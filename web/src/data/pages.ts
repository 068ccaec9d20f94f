import {useState} from 'preact/hooks'
import {pathWith, problemFrom, read, type Query} from '../api/client'
import type {List} from '../api/types'
import {joined, type Place} from './history'
import {useLoaded, type Loaded} from './load'

export interface Pages<T> {
  newest: Loaded<List<T>>
  /** The rows without gaps, newest first. It is undefined until the first page has loaded. */
  rows: T[] | undefined
  /** older loads the next page. It is undefined on the last page. */
  older: (() => Promise<void>) | undefined
  /** newer jumps back to the newest rows. It is set only if so many rows were added that a gap separates them from the rows shown. */
  newer: (() => void) | undefined
  problem: string | undefined
}

/** usePages polls the first page of a list that is sorted newest first. It loads older pages on request. */
export function usePages<T>(path: string, query: Query, place: Place<T>, every: number): Pages<T> {
  const what = pathWith(path, query)
  const newest = useLoaded(what, () => read<List<T>>(path, query), every)
  const [state, setState] = useState<{of: string; rows: T[]; next: string; problem?: string}>()
  const page = newest.value.value
  const past = state?.of === what ? state : undefined
  const all = past && page ? joined(page, past.rows, place) : page?.items
  const rows = all ?? past?.rows
  const next = page?.next_cursor && past ? past.next : page?.next_cursor

  const older = async (): Promise<void> => {
    try {
      const list = await read<List<T>>(path, {...query, cursor: next})
      setState({of: what, rows: [...rows!, ...list.items], next: list.next_cursor})
    } catch (error) {
      setState({of: what, rows: rows!, next: next!, problem: problemFrom(error).message})
    }
  }
  return {newest, rows, older: next && rows ? older : undefined, newer: past && page && !all ? () => setState(undefined) : undefined, problem: past?.problem}
}
