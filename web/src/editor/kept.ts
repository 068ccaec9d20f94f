import {useEffect, useState} from 'preact/hooks'
import {caller} from '../data/status'

// What somebody has typed and not applied is kept in the browser, under their name.

const keyOf = (what: string): string => `draft/${caller.value?.kind ?? ''}/${caller.value?.name ?? ''}/${what}`

/** kept returns what is kept under a name. */
export function kept<T>(what: string): T | undefined {
  try {
    return JSON.parse(localStorage.getItem(keyOf(what)) ?? 'null') ?? undefined
  } catch {
    return undefined
  }
}

/** keep keeps a value, or forgets it if it is undefined. It returns false if the browser has no room or does not allow it. */
export function keep(what: string, value: unknown): boolean {
  try {
    if (value === undefined) localStorage.removeItem(keyOf(what))
    else localStorage.setItem(keyOf(what), JSON.stringify(value))
    return true
  } catch {
    return value === undefined
  }
}

/** useKept is a state that survives a reload, and that tabs share. If it cannot be kept, isSafe is false and the browser asks before it leaves. */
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
