import type {ComponentChildren, JSX} from 'preact'
import {useLayoutEffect, useRef} from 'preact/hooks'

/** The element that last had the focus outside a dialog. A button loses the focus while it is disabled, before its dialog opens. */
let lastFocused: HTMLElement | undefined
globalThis.addEventListener?.('focusin', ({target}) => {
  if (target instanceof HTMLElement && !target.closest('dialog')) lastFocused = target
})

/** How long a command may take to remove the button that has given it, in milliseconds. */
const settling = 15_000

/** Ends the work of giveBack for the previous dialog. */
let stop = (): void => {}

/** giveBack returns the focus to a dialog's opener. If the opener is gone or goes soon, the fallback or the content gets the focus. */
function giveBack(opener: HTMLElement | undefined, fallback: HTMLElement | null | undefined): void {
  const check = (): void => {
    for (const next of [opener, fallback, document.querySelector('main')]) {
      if (document.activeElement === document.body) next?.focus({preventScroll: true})
    }
  }
  stop()
  const changes = new MutationObserver(check)
  stop = () => changes.disconnect()
  changes.observe(document.body, {childList: true, subtree: true})
  addEventListener('pointerdown', stop, {once: true})
  setTimeout(stop, settling)
}

/** Dialog is a modal dialog that is open while it is mounted. Escape closes it. */
export function Dialog({title, close, children}: {title: string; close: () => void; children: ComponentChildren}): JSX.Element {
  const dialog = useRef<HTMLDialogElement>(null)
  // Open the dialog before the next frame. Until it is modal, a second click could reach the page behind it.
  useLayoutEffect(() => {
    const opener = lastFocused
    const panelHeading = opener?.closest('aside')?.querySelector('h2')
    dialog.current?.showModal()
    return () => giveBack(opener, panelHeading) // nothing behind the dialog takes the focus until the dialog has been removed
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
