import type {JSX} from 'preact'
import {ask} from '../api/client'
import type {Consequence} from '../api/types'
import {useLast, useLoaded} from '../data/load'
import {Message} from './message'

interface Props {
  /** The path of the command, and what is sent with it as far as it matters. */
  path: string
  body?: unknown
}

/** Foreseen is what a command would do if it were given now, as the server says. While the next answer is awaited, the last one stays. */
export function Foreseen({path, body}: Props): JSX.Element {
  const asked = useLoaded(path + JSON.stringify(body ?? null), () => ask<Consequence>(path + '/consequence', body), 0)
  const shown = useLast(asked.value.value?.consequence) ?? '…'
  const problem = asked.problem.value
  if (!problem) return <span key={shown}>{shown}</span> // a new one: Chromium does not capitalize a text that changes
  if (problem.passes) return <>The effect of this command is not known: {problem.message}</>
  return (
    <span class="problem">
      <Message of={problem} />
      {problem.details.map(({line, message}) => (
        <span key={line + message}>
          {line ? `line ${line}: ` : ''}
          {message}
        </span>
      ))}
    </span>
  )
}
