import type {ComponentChildren, JSX} from 'preact'
import {useEffect, useRef, useState} from 'preact/hooks'
import {Dialog} from '../ui/dialog'

/** Secret is a token that the browser generates. The request that creates the token sends only its hash to the control plane. */
export interface Secret {
  text: string
  hash: string
}

/** canMakeSecrets is false if the page was loaded without TLS, because browsers offer SHA-256 only in a secure context. */
export const canMakeSecrets = globalThis.isSecureContext

/** newSecret makes a token of 256 random bits. */
export async function newSecret(): Promise<Secret> {
  const random = String.fromCharCode(...crypto.getRandomValues(new Uint8Array(32)))
  const text = 'rpl_' + btoa(random).replaceAll('+', '-').replaceAll('/', '_').replaceAll('=', '')
  const hash = new Uint8Array(await crypto.subtle.digest('SHA-256', new TextEncoder().encode(text)))
  return {text, hash: Array.from(hash, (byte) => byte.toString(16).padStart(2, '0')).join('')}
}

interface Props {
  title: string
  text: string
  children: ComponentChildren
  close: () => void
}

/** ShownOnce shows a new token in a dialog. The token cannot be shown again, so Escape does not close the dialog. */
export function ShownOnce({title, text, children, close}: Props): JSX.Element {
  const [copied, setCopied] = useState(false)
  const content = useRef<HTMLDivElement>(null)
  useEffect(() => content.current!.closest('dialog')!.setAttribute('closedby', 'none'), []) // otherwise a second Escape closes the dialog
  return (
    <Dialog title={title} close={() => {}}>
      <div class="secret" ref={content}>
        <p>
          <b>This is shown only once.</b> Copy it before you close the dialog.
        </p>
        <pre tabIndex={0}>{text}</pre>
        {children}
        <div class="buttons">
          <button type="button" onClick={close}>
            Close
          </button>
          <button type="button" class="main" autofocus onClick={() => void navigator.clipboard?.writeText(text).then(() => setCopied(true))}>
            {copied ? 'Copied' : 'Copy'}
          </button>
        </div>
      </div>
    </Dialog>
  )
}
