const minute = 60_000
const hour = 60 * minute

/** rounded is a duration in the one unit in which people would say it. */
function rounded(ms: number): [number, string] {
  if (ms < 950) return [Math.max(1, Math.round(ms / 100)) / 10, 's']
  if (ms < 1.5 * minute) return [Math.round(ms / 1000), 's']
  if (ms < 1.5 * hour) return [Math.round(ms / minute), 'min']
  return [Math.round(ms / (hour / 10)) / 10, 'h']
}

/** roughly is a duration such as 12 min. */
export const roughly = (ms: number): string => rounded(ms).join(' ')

/** comparison sets the time so far beside the usual one. */
export const comparison = (usualMs: number, nowMs: number): string => `${roughly(Math.max(1000, nowMs))} so far; it usually takes ${roughly(usualMs)}`

/** isLate tells whether a run takes clearly longer than usual. A few seconds are no reason to worry. */
export const isLate = (usualMs: number, nowMs: number): boolean => nowMs > 1.5 * usualMs && nowMs > usualMs + 10_000

/** durationOf is in milliseconds. It is undefined for what has not begun, or not ended. */
export function durationOf({start_ts, end_ts}: {start_ts?: string; end_ts?: string}): number | undefined {
  return start_ts && end_ts ? Math.max(0, Date.parse(end_ts) - Date.parse(start_ts)) : undefined
}

/** scaleOf is the duration of a bar of full height. A run that was paused over night must not flatten all others. */
export function scaleOf(durations: number[], usualMs = 0): number {
  const sorted = durations.toSorted((a, b) => a - b)
  const most = sorted[Math.floor(0.8 * (sorted.length - 1))] ?? 0
  return Math.max(1, Math.min(sorted.at(-1) ?? 0, 3 * Math.max(most, usualMs)))
}

/** percent never rounds a failure away. */
export const percent = (share: number): string => (share > 0 && share < 0.01 ? '< 1' : Math.round(100 * share)) + ' %'
