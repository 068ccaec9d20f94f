import type {ComponentChildren, JSX} from 'preact'
import {useEffect, useRef} from 'preact/hooks'

interface Props {
  /** What the panel is about, such as Node. */
  kind: string
  name: string
  close: () => void
  children: ComponentChildren
}

/** Panel shows the details of a row beside its table. On a narrow screen it covers the table. Escape closes the panel. */
export function Panel({kind, name, close, children}: Props): JSX.Element {
  const heading = useRef<HTMLHeadingElement>(null)
  useEffect(() => {
    const opener = document.activeElement as HTMLElement | null
    heading.current?.focus()
    const escape = (event: KeyboardEvent): void => {
      if (event.key === 'Escape' && !document.querySelector('dialog[open]')) close()
    }
    addEventListener('keydown', escape)
    return () => {
      removeEventListener('keydown', escape)
      opener?.focus?.()
    }
  }, [])
  return (
    <aside aria-label={`${kind} ${name}`}>
      <div class="title">
        <h2 ref={heading} tabIndex={-1}>
          {name}
        </h2>
        <button type="button" class="plain" onClick={close}>
          Close
        </button>
      </div>
      {children}
    </aside>
  )
}

/** WithPanel lays out a screen with an optional side panel. */
export function WithPanel({panel, children}: {panel: ComponentChildren; children: ComponentChildren}): JSX.Element {
  return (
    <div class={panel ? 'run beside brief' : 'run'}>
      <div class="content">{children}</div>
      {panel}
    </div>
  )
}
