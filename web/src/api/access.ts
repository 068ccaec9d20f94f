import type {Who} from './types'

/** nameOf formats a caller in the same way as runs and events do, such as "alice" or "ci (token)". */
export function nameOf(who: Who): string {
  if (who.on_behalf_of) return `${who.on_behalf_of} (by ${who.name})`
  return ['token', 'node', 'controller'].includes(who.kind) ? `${who.name} (${who.kind})` : who.name
}
