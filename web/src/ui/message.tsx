import type {JSX} from 'preact'
import {type Explained, headlineOf} from '../api/problem'
import {Said} from './said'

/** Message shows an error, a warning or a wait: its headline after an optional label, and its cause and advice below. */
export function Message({of, label = ''}: {of: Explained | undefined; label?: string}): JSX.Element {
  const {cause = [], advice} = of?.explanation ?? {}
  return (
    <>
      <span class={of?.explanation && 'headline'}>
        <Said text={label + headlineOf(of)} />
      </span>
      {cause.map((line, i) => (
        <span key={i} class="cause">
          {' '}
          <Said text={line} />
        </span>
      ))}
      {advice && <span class="advice"> {advice}</span>}
    </>
  )
}
