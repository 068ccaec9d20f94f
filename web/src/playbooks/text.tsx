import type {JSX} from 'preact'
import {useMemo, useState} from 'preact/hooks'
import type {Revision} from '../api/documents'
import {difference, type Line} from './difference'
import {lines} from './yaml'

/** Unchanged lines around a change that are shown. */
const around = 3

/** textOf is a revision as it can be applied. */
function textOf({name, version, source, labels, spec: {kind = 'Playbook', ...spec}}: Revision): string[] {
  return lines({
    apiVersion: 'replicante.io/v1',
    kind,
    metadata: {name, ...(version && {version}), ...(source && {source}), ...(labels && {labels})},
    spec,
  })
}

/** RevisionText is a revision, or what differs from another one. */
export function RevisionText({of, before}: {of: Revision; before: Revision | undefined}): JSX.Element {
  const all = useMemo(() => (before ? difference(textOf(before), textOf(of)) : textOf(of).map((text): Line => ({sign: ' ', text}))), [of, before])
  const [opened, setOpened] = useState<ReadonlySet<number>>(new Set())
  if (!before) {
    return (
      <pre class="lines whole" tabIndex={0}>
        {all.map((line) => line.text + '\n')}
      </pre>
    )
  }
  const added = all.filter((line) => line.sign === '+').length
  const removed = all.filter((line) => line.sign === '-').length
  if (added + removed === 0) return <p class="empty">They are the same.</p>
  return (
    <>
      <p class="soft">
        {added} added and {removed} removed lines from revision {before.revision} to {of.revision}
      </p>
      <pre class="lines" tabIndex={0}>
        {parts(all).map(({from, to, changed}) =>
          changed || opened.has(from) ? (
            all.slice(from, to).map((line, i) => <LineOf key={from + i} {...line} />)
          ) : (
            <button key={from} type="button" onClick={() => setOpened(new Set(opened).add(from))}>
              {to - from} unchanged lines
            </button>
          ),
        )}
      </pre>
    </>
  )
}

function LineOf({sign, text}: Line): JSX.Element {
  const content = `${sign} ${text}\n`
  return sign === '+' ? <ins>{content}</ins> : sign === '-' ? <del>{content}</del> : <span>{content}</span>
}

interface Part {
  from: number
  to: number
  /** With the lines around a change. */
  changed: boolean
}

/** parts are what changed, and what did not and is left out. */
function parts(all: Line[]): Part[] {
  const shown = new Uint8Array(all.length)
  all.forEach((line, i) => line.sign !== ' ' && shown.fill(1, Math.max(0, i - around), i + around + 1))
  const found: Part[] = []
  let to = 0
  while (to < all.length) {
    const from = to
    while (to < all.length && shown[to] === shown[from]) to++
    found.push({from, to, changed: shown[from] === 1 || to - from === 1}) // one line takes no more room than saying so
  }
  return found
}
