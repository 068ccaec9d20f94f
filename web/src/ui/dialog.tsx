import type {ComponentChildren, JSX} from 'preact'
import {useLayoutEffect, useRef} from 'preact/hooks'

/** Dialog is open as long as it exists. Escape closes it. */
export function Dialog({title, close, children}: {title: string; close: () => void; children: ComponentChildren}): JSX.Element {
  const dialog = useRef<HTMLDialogElement>(null)
  // Before the next frame: until the dialog is modal, a second click reaches what is behind it.
  useLayoutEffect(() => {
    const opener = document.activeElement as HTMLElement | null
    dialog.current?.showModal()
    return () => opener?.focus?.()
  }, [])
  return (
    <dialog
      ref={dialog}
      aria-label={title}
      onCancel={(event) => {
        event.preventDefault()
        close()
      }}
    >
      <h2>{title}</h2>
      {children}
    </dialog>
  )
}
