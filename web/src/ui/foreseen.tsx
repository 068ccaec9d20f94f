import type {JSX} from 'preact'
import {ask} from '../api/client'
import type {Consequence} from '../api/types'
import {useLast, useLoaded} from '../data/load'
import {Message} from './message'

interface Props {
  /** The command's API path. The body needs only the fields that affect the consequence. */
  path: string
  body?: unknown
  /** Receives the answer that is shown. */
  seen?: {current: Consequence | undefined}
}

/** Foreseen asks the server what a command would do now, and shows the answer. It keeps the previous answer while the next one loads. */
export function Foreseen({path, body, seen}: Props): JSX.Element {
  const asked = useLoaded(path + JSON.stringify(body ?? null), () => ask<Consequence>(path + '/consequence', body), 0)
  const answer = useLast(asked.value.value)
  if (seen) seen.current = answer
  const shown = answer?.consequence ?? '…'
  const problem = asked.problem.value
  if (!problem) return <span key={shown}>{shown}</span> // the key forces a new element, because Chromium does not capitalize changed text
  if (problem.isTransient) return <>The effect of this command is not known: {problem.message}</>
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
