import type {JSX} from 'preact'
import {read} from '../api/client'
import {useLoaded} from '../data/load'
import {capital} from '../data/runs'

/**
 * Missed is for a name in the address that the screen's list lacks. The list may only be behind, so it asks the server for the
 * object at this API path, and shows a notice only if the server does not know the object either.
 */
export function Missed({path}: {path: string}): JSX.Element | null {
  const problem = useLoaded(path, () => read(path), 0).problem.value
  if (problem?.status !== 404) return null
  return (
    <p class="warning" role="status">
      {capital(problem.message)}
    </p>
  )
}
