import {signal} from '@preact/signals'

/** now is the time, to the second, for what is shown as an age. */
export const now = signal(Date.now())

setInterval(() => {
  if (!document.hidden) now.value = Date.now()
}, 1000)
document.addEventListener('visibilitychange', () => (now.value = Date.now()))

/** utc is whether times are shown in UTC, else in the time zone of the browser. */
export const utc = signal(kept('times') === 'utc')

utc.subscribe((value) => keep('times', value ? 'utc' : 'local'))

/** onZoneChange calls changed whenever the reader chooses the other zone, until the returned function is called. */
export function onZoneChange(changed: () => void): () => void {
  let known = utc.peek()
  return utc.subscribe((value) => {
    if (value !== known) changed()
    known = value
  })
}

/** kept is a setting of this browser; one that refuses to keep any has none. */
export function kept(name: string): string | null {
  try {
    return localStorage.getItem(name)
  } catch {
    return null
  }
}

export function keep(name: string, value: string): void {
  try {
    localStorage.setItem(name, value)
  } catch {
    // the setting is as it was the next time
  }
}
