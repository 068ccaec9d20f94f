import {useEffect, useState} from 'preact/hooks'
import {caller} from '../data/status'

// Drafts that have not been applied are saved in local storage, separately for each user.

const keyOf = (what: string): string => `draft/${caller.value?.kind ?? ''}/${caller.value?.name ?? ''}/${what}`

/** kept returns the draft that is saved under a key. */
export function kept<T>(what: string): T | undefined {
  try {
    return JSON.parse(localStorage.getItem(keyOf(what)) ?? 'null') ?? undefined
  } catch {
    return undefined
  }
}

/** keep saves a value, or deletes it if it is undefined. It returns false if the storage is full or blocked. */
export function keep(what: string, value: unknown): boolean {
  try {
    if (value === undefined) localStorage.removeItem(keyOf(what))
    else localStorage.setItem(keyOf(what), JSON.stringify(value))
    return true
  } catch {
    return value === undefined
  }
}

/**
 * useKept returns state that survives a reload and is shared between tabs.
 * If the state cannot be saved, isSafe is false and the browser warns the user before leaving the page.
 */
export function useKept<T>(what: string): [value: T | undefined, set: (value: T | undefined) => void, isSafe: boolean] {
  const [{value, isSafe}, setState] = useState(() => ({value: kept<T>(what), isSafe: true}))
  useEffect(() => {
    const ask = (event: Event): void => event.preventDefault()
    const follow = (event: StorageEvent): void => {
      if (event.key === keyOf(what)) setState({value: kept<T>(what), isSafe: true})
    }
    if (isSafe) addEventListener('storage', follow)
    else addEventListener('beforeunload', ask)
    return () => {
      removeEventListener('storage', follow)
      removeEventListener('beforeunload', ask)
    }
  }, [isSafe])
  return [value, (value) => setState({value, isSafe: keep(what, value)}), isSafe]
}
