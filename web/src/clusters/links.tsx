import type {JSX} from 'preact'
import {pathWith} from '../api/client'
import type {Labels} from '../api/types'
import {isPattern, narrowed, scopeOf, selectorText, type Term} from './selector'

export function pathOf(cluster: string): string {
  return '/clusters/' + encodeURIComponent(cluster)
}

/** pathOfNode returns the path of a node in the API. */
export const pathOfNode = (cluster: string, node: string): string => `${pathOf(cluster)}/nodes/${encodeURIComponent(node)}`

/** LabelLinks shows each label as a link to the list of clusters. The link filters by that label and by the terms in within. */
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

/** Scope describes the clusters that the patterns and the selector match. It is a link if some screen shows exactly those clusters. */
export function Scope({patterns, selector}: {patterns: string[]; selector?: Labels}): JSX.Element {
  const text = scopeOf(patterns, selector)
  if (patterns.includes('*')) return <a href={pathWith('/clusters', {selector: selectorText(selector ?? {})})}>{text}</a>
  return patterns.length === 1 && !isPattern(patterns[0]!) ? <a href={pathOf(patterns[0]!)}>{text}</a> : <>{text}</>
}
