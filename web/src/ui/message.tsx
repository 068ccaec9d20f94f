import type {JSX} from 'preact'
import {type Explained, headlineOf} from '../api/problem'
import {capital} from '../data/runs'
import {LinkedText} from './linked_text'

/** causedBy returns a message with a new headline. The inner message becomes the cause, and keeps its advice. */
export function causedBy(headline: string, inner: Explained | undefined): Explained {
  const first = headlineOf(inner)
  const lead = first ? [capital(first).replace(/[^.?!…]$/, '$&.')] : []
  return {explanation: {...inner?.explanation, headline, cause: [...lead, ...(inner?.explanation?.cause ?? [])]}}
}

/** Message shows an error, a warning or a wait: its headline after an optional label, and its cause and advice below. */
export function Message({of, label = ''}: {of: Explained | undefined; label?: string}): JSX.Element {
  const {cause = [], advice} = of?.explanation ?? {}
  return (
    <>
      <span class={of?.explanation && 'headline'}>
        <LinkedText text={label + headlineOf(of)} />
      </span>
      {cause.map((line, i) => (
        <span key={i} class="cause">
          {' '}
          <LinkedText text={line} />
        </span>
      ))}
      {advice && (
        <span class="advice">
          {' '}
          <LinkedText text={advice} />
        </span>
      )}
    </>
  )
}
