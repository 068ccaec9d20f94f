import {signal} from '@preact/signals'
import {read} from '../api/client'
import type {FleetFindings} from '../api/types'

/** errors is the number of errors in all clusters that the user may see. It keeps its last value while the server does not answer. */
export const errors = signal(0)

const every = 30_000

/** readFindings reads the worst findings of all clusters, and updates errors. */
export async function readFindings(limit: number): Promise<FleetFindings> {
  const found = await read<FleetFindings>('/findings', {limit})
  errors.value = found.errors
  return found
}

/** watchErrors polls the number of errors, and returns a function that stops it. It also polls in a hidden tab, whose title is still visible. */
export function watchErrors(): () => void {
  const poll = (): void => void readFindings(1).catch(() => {}) // the screen reports a server that does not answer
  const timer = setInterval(poll, every)
  poll()
  return () => {
    clearInterval(timer)
    errors.value = 0
  }
}
