import type {JSX} from 'preact'
import type {ClusterSpec} from '../api/types'
import {Window} from '../schedules/times'
import {Facts} from '../ui/facts'

/** checksOf returns the expressions of a guard. It accepts the format of a document and the format of a plan. */
function checksOf(guard: unknown): string[] {
  if (guard === undefined || guard === null) return []
  if (typeof guard !== 'object') return [String(guard)]
  const {check, checks} = guard as {check?: string | Record<string, string>; checks?: {name?: string; check: string}[]}
  if (checks) return checks.map((one) => (one.name ? one.name + ': ' : '') + one.check)
  return typeof check === 'object' ? Object.entries(check).map(([name, text]) => `${name}: ${text}`) : checksOf(check)
}

/** Rules shows a cluster's windows, limit and guard. They come from the Cluster document or from a plan. */
export function Rules({of: {windows = [], max_unavailable: limit, guard}}: {of: ClusterSpec}): JSX.Element {
  const opening = windows.map((window, i) => <Window key={i} of={window} opening />)
  const checks = checksOf(guard).map((check, i) => (
    <div key={i}>
      <code>{check}</code>
    </div>
  ))
  return (
    <Facts
      of={[
        ['windows', opening.length > 0 && opening],
        ['unavailable', limit !== undefined && `at most ${limit} of its nodes`],
        ['guard', checks.length > 0 && checks],
      ]}
    />
  )
}

export function hasRules(spec: ClusterSpec): boolean {
  return Boolean(spec.windows?.length || spec.max_unavailable || spec.guard)
}
