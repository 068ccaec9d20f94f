import type {JSX} from 'preact'
import {useState} from 'preact/hooks'

/** quoted quotes an argument for a shell, if necessary. */
export function quoted(text: string): string {
  return /^[\w@%+=:,./-]+$/.test(text) ? text : `'${text.replaceAll("'", `'\\''`)}'`
}

/** CommandLine shows the equivalent replictl command, with a copy button. */
export function CommandLine({args}: {args: string[]}): JSX.Element {
  const [copied, setCopied] = useState(false)
  const parts = ['replictl', ...args.map(quoted)]
  const text = parts.join(' ')
  return (
    <p class="command">
      <code>
        {parts.map((part, i) => (
          <span key={i}>{part} </span>
        ))}
      </code>
      <button type="button" class="plain" onClick={() => void navigator.clipboard?.writeText(text).then(() => setCopied(true))}>
        {copied ? 'copied' : 'copy'}
      </button>
    </p>
  )
}
