import type {ComponentChildren, JSX} from 'preact'
import {styleOf, Sign} from './state'

/** Banner shows a prominent notice, with the colour and icon of the state named by `like`. */
export function Banner({like, children}: {like: string; children: ComponentChildren}): JSX.Element {
  return (
    <div class={'banner ' + styleOf(like).tone}>
      <Sign state={like} />
      <div>{children}</div>
    </div>
  )
}
