import type {ComponentChildren, JSX} from 'preact'
import {styleOf, Sign} from './state'

/** Mark shows any label with the colour and icon of a state. */
export function Mark({like, children}: {like: string; children: ComponentChildren}): JSX.Element {
  return (
    <span class={'state ' + styleOf(like).tone}>
      <Sign state={like} />
      {children}
    </span>
  )
}
