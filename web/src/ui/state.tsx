import type {JSX} from 'preact'

// The appearance of states. Each state has a colour (tone), an icon (sign) and a name, so nobody has to rely on colour alone.

export type Tone = 'good' | 'busy' | 'bad' | 'odd' | 'warn' | 'idle'

interface Style {
  tone: Tone
  sign: string
}

/** SVG paths for a 16×16 box. They are strokes, so that the same path can be drawn on a canvas. */
export const signs: Record<string, string> = {
  tick: 'M3.5 8.5l3 3 6-7',
  cross: 'M4 4l8 8M12 4l-8 8',
  question: 'M5.5 5.5c0-3.5 5.5-3 5 .2-.3 1.7-2.5 1.8-2.5 3.8M8 12.2v.5',
  play: 'M5.5 3.5l6.5 4.5-6.5 4.5z',
  bars: 'M5.5 4v8M10.5 4v8',
  ring: 'M8 4.5a3.5 3.5 0 1 0 .01 0z',
  clock: 'M8 3a5 5 0 1 0 .01 0zM8 5.5v2.7l2 1.3',
  dash: 'M4 8h8',
  slash: 'M8 3a5 5 0 1 0 .01 0zM4.5 4.5l7 7',
  back: 'M6.5 3.5l-3 3 3 3M3.5 6.5h6a3 3 0 0 1 0 6h-3',
  plus: 'M8 4v8M4 8h8',
  lock: 'M4 7.5h8V13H4zM5.5 7.5V5a2.5 2.5 0 0 1 5 0v2.5',
  flake: 'M8 2.5v11M3.2 5.2l9.6 5.6M3.2 10.8l9.6-5.6',
  power: 'M8 2.5V8M4.8 4.8a4.8 4.8 0 1 0 6.4 0',
  again: 'M12.5 9.5a4.7 4.7 0 1 1-.6-4M13 2.5V6H9.5',
  leave: 'M6 3H3v10h3M7 8h6.5M11 5.5L13.5 8 11 10.5',
  swap: 'M3 5.5h10L10.5 3M13 10.5H3L5.5 13',
  tag: 'M3 3h5l5.5 5.5-5 5L3 8zM6 6v.1',
  dots: 'M3.5 8v.1M8 8v.1M12.5 8v.1',
  bang: 'M8 3.5v6M8 12v.5',
}

const styles: Record<string, Style> = {
  DONE: {tone: 'good', sign: 'tick'},
  HEALTHY: {tone: 'good', sign: 'tick'},
  PASSED: {tone: 'good', sign: 'tick'},
  RUNNING: {tone: 'busy', sign: 'play'},
  ACTING: {tone: 'busy', sign: 'play'},
  READY: {tone: 'busy', sign: 'play'},
  CHECKING: {tone: 'busy', sign: 'clock'},
  VERIFYING: {tone: 'busy', sign: 'clock'},
  SETTLING: {tone: 'busy', sign: 'clock'},
  AWAITING: {tone: 'busy', sign: 'clock'},
  BACKOFF: {tone: 'warn', sign: 'clock'},
  WAITING: {tone: 'idle', sign: 'clock'},
  ROLLING_BACK: {tone: 'warn', sign: 'back'},
  PAUSING: {tone: 'warn', sign: 'bars'},
  PAUSED: {tone: 'warn', sign: 'bars'},
  PENDING_APPROVE: {tone: 'warn', sign: 'bang'},
  NEEDS_APPROVAL: {tone: 'warn', sign: 'bang'},
  OVERDUE: {tone: 'bad', sign: 'bang'},
  WRITES_DOWN: {tone: 'bad', sign: 'bang'},
  ERROR: {tone: 'bad', sign: 'cross'},
  WARNING: {tone: 'warn', sign: 'bang'},
  NOTE: {tone: 'idle', sign: 'ring'},
  NO_LONGER_FOUND: {tone: 'idle', sign: 'tick'},
  POSTPONED: {tone: 'idle', sign: 'clock'},
  HELD: {tone: 'busy', sign: 'lock'},
  RELEASED: {tone: 'idle', sign: 'lock'},
  FAILOVER: {tone: 'warn', sign: 'swap'},
  NEW_ROLE: {tone: 'idle', sign: 'swap'},
  NEW_VERSION: {tone: 'idle', sign: 'tag'},
  RESTARTED: {tone: 'warn', sign: 'again'},
  GAP: {tone: 'idle', sign: 'dots'},
  STALLED: {tone: 'warn', sign: 'clock'},
  FAILING: {tone: 'bad', sign: 'bang'},
  FROZEN: {tone: 'busy', sign: 'flake'},
  RETRIED: {tone: 'idle', sign: 'again'},
  NEEDS_CONFIRMATION: {tone: 'warn', sign: 'bang'},
  CANCELLING: {tone: 'warn', sign: 'slash'},
  FAILED: {tone: 'bad', sign: 'cross'},
  ROLLBACK_FAILED: {tone: 'bad', sign: 'back'},
  UNHEALTHY: {tone: 'bad', sign: 'cross'},
  UNREACHABLE: {tone: 'bad', sign: 'question'},
  UNAVAILABLE: {tone: 'bad', sign: 'cross'},
  DISABLED: {tone: 'warn', sign: 'power'},
  JOINING: {tone: 'busy', sign: 'plus'},
  LEAVING: {tone: 'warn', sign: 'leave'},
  NOT_IN_CLUSTER: {tone: 'warn', sign: 'dash'},
  UNKNOWN: {tone: 'odd', sign: 'question'},
  ROLLED_BACK: {tone: 'warn', sign: 'back'},
  INCOMPLETE: {tone: 'warn', sign: 'dash'},
  CANCELLED: {tone: 'idle', sign: 'slash'},
  SKIPPED: {tone: 'idle', sign: 'dash'},
  NOT_REACHED: {tone: 'idle', sign: 'ring'},
  PENDING: {tone: 'idle', sign: 'ring'},
  ADDED: {tone: 'idle', sign: 'plus'},
  REMOVED: {tone: 'idle', sign: 'leave'},
}

export function styleOf(state: string): Style {
  return styles[state] ?? {tone: 'idle', sign: 'ring'}
}

/** wordsOf returns the display name of a state. */
export function wordsOf(state: string): string {
  return {PENDING_APPROVE: 'needs approval', STALLED: 'waiting', OVERDUE: 'hold overdue'}[state] ?? state.toLowerCase().replaceAll('_', ' ')
}

export function Sign({state}: {state: string}): JSX.Element {
  const {tone, sign} = styleOf(state)
  return (
    <svg class={'sign ' + tone} viewBox="0 0 16 16" aria-hidden="true">
      <path d={signs[sign]} />
    </svg>
  )
}

export function State({of}: {of: string}): JSX.Element {
  return (
    <span class={'state ' + styleOf(of).tone} title={of}>
      <Sign state={of} />
      {wordsOf(of)}
    </span>
  )
}
