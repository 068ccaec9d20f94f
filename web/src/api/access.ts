import type {Who} from './types'

/** nameOf is a caller as runs and events show it: alice, ci (token). */
export function nameOf(who: Who): string {
  if (who.on_behalf_of) return `${who.on_behalf_of} (by ${who.name})`
  return ['token', 'node', 'controller'].includes(who.kind) ? `${who.name} (${who.kind})` : who.name
}
