// A browser opens at most six HTTP/1.1 connections to a server, across all tabs. Each stream occupies one connection.
// The tabs therefore share a few slots for streams, and a tab without a slot polls instead.

const slots = 3

/** acquireStreamSlot takes a slot, and returns a function that releases it. It returns undefined if all slots are taken. */
export async function acquireStreamSlot(): Promise<(() => void) | undefined> {
  if (!navigator.locks) return () => {}
  for (let i = 0; i < slots; i++) {
    const release = await new Promise<(() => void) | undefined>((resolve) => {
      navigator.locks
        .request(`replicante-stream-${i}`, {ifAvailable: true}, (lock) => (lock ? new Promise<void>((end) => resolve(end)) : resolve(undefined)))
        .catch(() => resolve(undefined))
    })
    if (release) return release
  }
  return undefined
}
