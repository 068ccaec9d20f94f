const minute = 60_000
const hour = 60 * minute

/** rounded converts a duration to a number and its most natural unit. */
function rounded(ms: number): [number, string] {
  if (ms < 950) return [Math.max(1, Math.round(ms / 100)) / 10, 's']
  if (ms < 1.5 * minute) return [Math.round(ms / 1000), 's']
  if (ms < 1.5 * hour) return [Math.round(ms / minute), 'min']
  return [Math.round(ms / (hour / 10)) / 10, 'h']
}

/** roughly formats a duration in one unit, such as "12 min". */
export const roughly = (ms: number): string => rounded(ms).join(' ')

/** comparison describes the elapsed time and the usual duration. */
export const comparison = (usualMs: number, nowMs: number): string => `${roughly(Math.max(1000, nowMs))} so far; it usually takes ${roughly(usualMs)}`

/** isLate tells whether a run takes clearly longer than usual. A few seconds are no reason to worry. */
export const isLate = (usualMs: number, nowMs: number): boolean => nowMs > 1.5 * usualMs && nowMs > usualMs + 10_000

/** durationOf returns the milliseconds from start to end, or undefined if either time is missing. */
export function durationOf({start_ts, end_ts}: {start_ts?: string; end_ts?: string}): number | undefined {
  return start_ts && end_ts ? Math.max(0, Date.parse(end_ts) - Date.parse(start_ts)) : undefined
}

/** scaleOf returns the duration that a full-height bar represents. It is capped, so that one very long run does not flatten the rest. */
export function scaleOf(durations: number[], usualMs = 0): number {
  const sorted = durations.toSorted((a, b) => a - b)
  const most = sorted[Math.floor(0.8 * (sorted.length - 1))] ?? 0
  return Math.max(1, Math.min(sorted.at(-1) ?? 0, 3 * Math.max(most, usualMs)))
}

/** percent formats a share. A tiny share becomes "< 1 %", so that a failure never shows as 0 %. */
export const percent = (share: number): string => (share > 0 && share < 0.01 ? '< 1' : Math.round(100 * share)) + ' %'
