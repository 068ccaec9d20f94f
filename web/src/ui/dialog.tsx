import type {ComponentChildren, JSX} from 'preact'
import {useLayoutEffect, useRef} from 'preact/hooks'

/** Dialog is a modal dialog that is open while it is mounted. Escape closes it. */
export function Dialog({title, close, children}: {title: string; close: () => void; children: ComponentChildren}): JSX.Element {
  const dialog = useRef<HTMLDialogElement>(null)
  // Open the dialog before the next frame. Until it is modal, a second click could reach the page behind it.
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
