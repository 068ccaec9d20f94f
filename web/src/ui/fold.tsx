import type {ComponentChildren, JSX} from 'preact'
import {useLayoutEffect, useRef, useState} from 'preact/hooks'

/** Fold shows the first two lines of a long text, and a button for the rest. */
export function Fold({children}: {children: ComponentChildren}): JSX.Element {
  const text = useRef<HTMLSpanElement>(null)
  const [open, setOpen] = useState(false)
  const [isCut, setCut] = useState(false)
  useLayoutEffect(() => {
    const box = text.current!
    const sizes = new ResizeObserver(() => requestAnimationFrame(() => setCut(box.scrollHeight > box.clientHeight + 1))) // deferred, because adding the button resizes the box again
    sizes.observe(box)
    return () => sizes.disconnect()
  }, [children])
  return (
    <span class="fold">
      <span ref={text} class={open ? undefined : 'folded'}>
        {children}
      </span>
      {(isCut || open) && (
        <button type="button" class="plain unfold" aria-expanded={open} onClick={() => setOpen(!open)}>
          {open ? 'less' : 'more'}
        </button>
      )}
    </span>
  )
}
