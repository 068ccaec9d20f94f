import type {JSX} from 'preact'
import {pathWith} from '../api/client'
import type {Labels} from '../api/types'
import {isPattern, narrowed, scopeOf, selectorText, type Term} from './selector'

export function pathOf(cluster: string): string {
  return '/clusters/' + encodeURIComponent(cluster)
}

/** LabelLinks each lead to the clusters that have the label, among those that within selects. */
export function LabelLinks({of = {}, within = []}: {of: Labels | undefined; within?: Term[]}): JSX.Element {
  return (
    <>
      {Object.entries(of).map(([name, value]) => (
        <a key={name} class="label" href={pathWith('/clusters', {selector: narrowed(within, name, value)})}>
          {name}={value}
        </a>
      ))}
    </>
  )
}

/** Scope names a cluster, or those of patterns and labels. It links to them where a screen shows just these. */
export function Scope({patterns, selector}: {patterns: string[]; selector?: Labels}): JSX.Element {
  const text = scopeOf(patterns, selector)
  if (patterns.includes('*')) return <a href={pathWith('/clusters', {selector: selectorText(selector ?? {})})}>{text}</a>
  return patterns.length === 1 && !isPattern(patterns[0]!) ? <a href={pathOf(patterns[0]!)}>{text}</a> : <>{text}</>
}
