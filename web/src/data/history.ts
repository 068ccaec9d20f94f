/** Place is where a row stands in a history: a later row is greater. */
export type Place<T> = (row: T) => string

/** placeAt is the place of what happened at a time; id tells those of one moment apart. */
export function placeAt(ts: string, id: string): string {
  return String(Date.parse(ts)).padStart(15, '0') + id
}

/**
 * joined puts the newest page, which was just read, before the rows that were read earlier. What both have is as the page says: a row that the page would
 * have, and has not, no longer fits. It is undefined where rows may be missing between the two.
 */
export function joined<T>(page: {items: T[]; next_cursor: string}, past: T[], place: Place<T>): T[] | undefined {
  const last = page.items.at(-1)
  if (!page.next_cursor || !past.length) return page.items
  if (!last) return past // a search has found nothing among the newest
  const end = place(last)
  if (place(past[0]!) < end) return undefined
  return [...page.items, ...past.filter((row) => place(row) < end)]
}
