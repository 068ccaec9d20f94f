import type {JSX} from 'preact'
import type {Loaded} from '../data/load'

/** Problems shows the loading state or the errors of some requests. Data that was loaded earlier stays on the screen. */
export function Problems({of}: {of: Loaded<unknown>[]}): JSX.Element | null {
  if (of.some((loaded) => !loaded.value.value && !loaded.problem.value)) return <p class="soft">Reading…</p>
  const texts = new Set(of.flatMap((loaded) => (loaded.problem.value && loaded.problem.value.status > 0 ? [loaded.problem.value.message] : [])))
  if (texts.size === 0) return of.some((loaded) => !loaded.value.value) ? <p class="empty">There is nothing to show until the server answers again. This screen then updates by itself.</p> : null
  return (
    <p class="problem" role="alert">
      {[...texts].join('; ')}
    </p>
  )
}
