import {withoutCodes} from './terminal'

const pad = (n: number): string => String(n).padStart(2, '0')

/** stamp formats a time, and omits the date if it is today. With full, it always includes the date and the time zone. */
export function stamp(ts: string | number, inUTC: boolean, full = false): string {
  const at = new Date(ts)
  const parts = inUTC
    ? [at.getUTCFullYear(), at.getUTCMonth(), at.getUTCDate(), at.getUTCHours(), at.getUTCMinutes(), at.getUTCSeconds()]
    : [at.getFullYear(), at.getMonth(), at.getDate(), at.getHours(), at.getMinutes(), at.getSeconds()]
  const [year, month, day, hour, minute, second] = parts as [number, number, number, number, number, number]
  const date = `${year}-${pad(month + 1)}-${pad(day)}`
  const today = new Date()
  const isToday = inUTC ? today.toISOString().startsWith(date) : today.toDateString() === at.toDateString()
  const time = `${pad(hour)}:${pad(minute)}:${pad(second)}`
  return (full || !isToday ? date + ' ' : '') + time + (full ? ' ' + zone(at, inUTC) : inUTC ? 'Z' : '')
}

function zone(at: Date, inUTC: boolean): string {
  const offset = inUTC ? 0 : -at.getTimezoneOffset()
  if (offset === 0) return 'UTC'
  return `UTC${offset < 0 ? '−' : '+'}${pad(Math.floor(Math.abs(offset) / 60))}:${pad(Math.abs(offset) % 60)}`
}

/** Matches a timestamp in a server message. It skips timestamps in quotes or file names, because those come from a user. */
const serverTime = /(?<=^|[\s(])\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ(?=$|[\s)]|[,;:.](?:\s|$))/g
/** Matches a duration such as 2m0s in a server message. */
const serverSpan = /(?<=^|\s)(?:(\d+)h(?=\d+m))?(?:(\d+)m)?(\d+)s(?=$|[\s)]|[,;:.](?:\s|$))/g

/** spans rewrites durations in the page's format: 2m0s becomes 2 min. */
export const spans = (text: string): string =>
  text.replace(serverSpan, (_, h, m, s) => [+h && h + ' h', +m && m + ' min', +s && s + ' s'].filter(Boolean).join(' ') || '0 s')

const sentences = new Set(['message', 'consequence', 'detail', 'headline', 'advice'])
/** Users or agents wrote the values under these keys, so their times are not reformatted. */
const verbatim = new Set(['args', 'payload', 'attributes', 'approval'])
/** The values under these keys are edited or sent back to the server, so they must not change at all. */
const exact = new Set(['spec', 'text', 'params', 'labels'])

/**
 * restamp prepares a response for display, in place. It rewrites the times and durations in messages in the page's format.
 * It replaces a message with its brief form, which has no replictl command. It also strips terminal escape codes.
 */
export function restamp<T>(answer: T, inUTC: boolean, isOurs = true): T {
  if (typeof answer !== 'object' || answer === null) return answer
  const fields = answer as Record<string, unknown>
  if (isOurs && fields.brief && fields.message) fields.message = fields.brief
  for (const key of (Array.isArray(answer) ? answer.keys() : Object.keys(answer)) as Iterable<string>) {
    const value = fields[key]
    if (exact.has(key)) continue
    if (isOurs && key === 'cause' && Array.isArray(value)) fields[key] = value.map((message) => restamp({message}, inUTC).message)
    else if (typeof value !== 'string') restamp(value, inUTC, isOurs && !verbatim.has(key))
    else if (isOurs && sentences.has(key)) fields[key] = spans(withoutCodes(value)).replace(serverTime, (ts) => (Number.isNaN(Date.parse(ts)) ? ts : stamp(ts, inUTC)))
    else if (value.includes('\x1b')) fields[key] = withoutCodes(value)
  }
  return answer
}
