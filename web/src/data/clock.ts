import {signal} from '@preact/signals'

/** now is the current time, updated every second. Ages such as "5 min ago" depend on it. */
export const now = signal(Date.now())

setInterval(() => {
  if (!document.hidden) now.value = Date.now()
}, 1000)
document.addEventListener('visibilitychange', () => (now.value = Date.now()))

/** utc is true if times are shown in UTC, and false if they are shown in the browser's time zone. */
export const utc = signal(kept('times') === 'utc')

utc.subscribe((value) => keep('times', value ? 'utc' : 'local'))

/** onZoneChange calls changed whenever the user switches between UTC and local time. It returns a function that unsubscribes. */
export function onZoneChange(changed: () => void): () => void {
  let known = utc.peek()
  return utc.subscribe((value) => {
    if (value !== known) changed()
    known = value
  })
}

/** kept reads a setting from local storage. It returns null if the setting is missing or the browser blocks the storage. */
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
    // The browser blocks the storage, so the change lasts only until the next page load.
  }
}
