import type {ComponentChildren, JSX} from 'preact'
import {lookOf, Sign} from './state'

/** Banner is what the reader has to know before anything else on the screen. It has the colour and the sign of a state. */
export function Banner({like, children}: {like: string; children: ComponentChildren}): JSX.Element {
  return (
    <div class={'banner ' + lookOf(like).tone}>
      <Sign state={like} />
      <div>{children}</div>
    </div>
  )
}
