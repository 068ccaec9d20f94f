import {signal} from '@preact/signals'
import {keep, kept} from './clock'

/** themes are the values of color-scheme that the user can choose, with their names. */
export const themes: [string, string][] = [
  ['light dark', 'as the system'],
  ['light', 'light'],
  ['dark', 'dark'],
]

export const theme = signal(kept('theme') ?? themes[0]![0])

theme.subscribe((scheme) => {
  document.documentElement.style.colorScheme = scheme
  keep('theme', scheme)
})
