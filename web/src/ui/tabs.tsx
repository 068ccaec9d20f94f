import type {JSX} from 'preact'
import {query, setQuery} from '../router'

type Views<Name extends string> = readonly (readonly [Name, string])[]

/** viewOf returns the view that the URL names, or else the first view. */
export const viewOf = <Name extends string>(views: Views<Name>): Name => (views.find(([name]) => name === query.value.get('view')) ?? views[0]!)[0]

/** Tabs switches between the views of a screen. */
export function Tabs({of}: {of: Views<string>}): JSX.Element {
  return (
    <div class="tabs">
      {of.map(([name, title]) => (
        <button key={name} type="button" aria-pressed={name === viewOf(of)} onClick={() => setQuery({view: name})}>
          {title}
        </button>
      ))}
    </div>
  )
}
