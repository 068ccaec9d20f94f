/** Place returns the sort key of a row in a history. A newer row has a greater key. */
export type Place<T> = (row: T) => string

/** placeAt builds a sort key from a timestamp. The id breaks ties. */
export function placeAt(ts: string, id: string): string {
  return String(Date.parse(ts)).padStart(15, '0') + id
}

/**
 * joined merges the newest page of a list with the rows that were read earlier.
 * The page replaces all earlier rows in its range, so a row that no longer matches the filter disappears.
 * The result is undefined if there may be a gap between the page and the earlier rows.
 */
export function joined<T>(page: {items: T[]; next_cursor: string}, past: T[], place: Place<T>): T[] | undefined {
  const last = page.items.at(-1)
  if (!page.next_cursor || !past.length) return page.items
  if (!last) return past // a search has found nothing among the newest
  const end = place(last)
  if (place(past[0]!) < end) return undefined
  return [...page.items, ...past.filter((row) => place(row) < end)]
}
