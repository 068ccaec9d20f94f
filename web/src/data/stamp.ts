import {withoutCodes} from './terminal'

const pad = (n: number): string => String(n).padStart(2, '0')

/** stamp is a time with its date, if that is not today's. With full, it always has its date and its zone. */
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

/** A time as the server writes it, between words. One in quotes or in a file name is somebody's own text. */
const serverTime = /(?<=^|[\s(])\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ(?=$|[\s)]|[,;:.](?:\s|$))/g
/** A duration as the server writes it, between words. */
const serverSpan = /(?<=^|\s)(?:(\d+)h(?=\d+m))?(?:(\d+)m)?(\d+)s(?=$|[\s)]|[,;:.](?:\s|$))/g

/** spans rewrites durations such as 2m0s as the page shows all others: 2 min. */
export const spans = (text: string): string =>
  text.replace(serverSpan, (_, h, m, s) => [+h && h + ' h', +m && m + ' min', +s && s + ' s'].filter(Boolean).join(' ') || '0 s')

const sentences = new Set(['message', 'consequence', 'detail', 'headline', 'advice'])
/** Below these keys is what people or agents wrote. */
const verbatim = new Set(['args', 'payload', 'attributes', 'approval'])
/** What is below these keys is edited, or sent back: each of its characters counts. */
const exact = new Set(['spec', 'text', 'params', 'labels'])

/**
 * restamp rewrites the times in the sentences of an answer as the page shows all others, and prefers sentences without command lines.
 * It drops the colours and links that programs print for terminals. It changes the answer in place.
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
