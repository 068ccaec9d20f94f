import type {JSX} from 'preact'
import {useMemo, useState} from 'preact/hooks'
import type {Playbook} from '../api/types'
import {changedWords, difference, type Line} from './difference'
import {lines} from './yaml'

/** The number of context lines around a change. */
const around = 3

/** linesOf splits a text at LF, CRLF and CR. */
export function linesOf(text: string): string[] {
  return text.replace(/(?:\r\n?|\n)$/, '').split(/\r\n?|\n/)
}

/** textOf returns a revision's original text. If no text is stored, it generates YAML from the revision's values. */
export function textOf(revision: Playbook): string[] {
  return revision.text ? linesOf(revision.text) : valuesOf(revision)
}

function valuesOf({name, version, source, labels, spec: {kind = 'Playbook', ...spec}}: Playbook): string[] {
  return lines({
    apiVersion: 'replicante.io/v1',
    kind,
    metadata: {name, ...(version && {version}), ...(source && {source}), ...(labels && {labels})},
    spec,
  })
}

/** RevisionText shows a revision, or a diff of two revisions. If either has no stored text, it compares YAML generated from both. */
export function RevisionText({of, before}: {of: Playbook; before: Playbook | undefined}): JSX.Element {
  const without = [before, of].find((one) => one && !one.text)
  const write = without ? valuesOf : textOf
  return (
    <>
      {without && <p class="soft">Revision {without.revision} has no stored text, so this shows values without comments.</p>}
      {before ? (
        <Difference key={`${before.revision} ${of.revision}`} before={write(before)} after={write(of)} between={`from revision ${before.revision} to ${of.revision}`} />
      ) : (
        <pre class="lines numbered whole" tabIndex={0}>
          {write(of).map((text, i) => (
            <LineOf key={i} sign="" text={text} number={i + 1} />
          ))}
        </pre>
      )}
    </>
  )
}

/** Difference shows a diff of two texts. The line numbers refer to the newer text. */
export function Difference({before, after, between}: {before: string[]; after: string[]; between: string}): JSX.Element {
  const all = useMemo(() => {
    let number = 0
    const lines = difference(before, after)
    const words = changedWords(lines)
    return lines.map((line, i) => ({...line, words: words.get(i), number: line.sign === '-' ? undefined : ++number}))
  }, [before.join('\n'), after.join('\n')])
  const [opened, setOpened] = useState<ReadonlySet<number>>(new Set())
  const added = all.filter((line) => line.sign === '+').length
  const removed = all.filter((line) => line.sign === '-').length
  if (added + removed === 0) return <p class="empty">No line changes {between}.</p>
  return (
    <>
      <p class="soft">
        {added} added and {removed} removed lines {between}
      </p>
      <pre class="lines numbered" tabIndex={0}>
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

/** Matches invisible characters, and characters that YAML treats as a line break but this view does not. */
const unseen = /((?!\t)[\p{Cc}\p{Cf}\p{Zl}\p{Zp}])/u

function LineOf({sign, text, words, number}: {sign: Line['sign'] | ''; text: string; words?: Line[] | undefined; number: number | undefined}): JSX.Element {
  const Tag = sign === '+' ? 'ins' : sign === '-' ? 'del' : 'span'
  const pieces = `${sign && sign + ' '}${text}`.split(unseen)
  return (
    <Tag data-line={number} class={pieces.length === 1 && /^\s*#/.test(text) ? 'comment' : undefined}>
      {words && pieces.length === 1
        ? [sign + ' ', ...words.map((word, i) => (word.sign === ' ' ? word.text : <b key={i}>{word.text}</b>))]
        : pieces.map((piece, i) => (i % 2 ? <mark key={i}>U+{piece.codePointAt(0)!.toString(16).toUpperCase().padStart(4, '0')}</mark> : piece))}
      {'\n'}
    </Tag>
  )
}

interface Part {
  from: number
  to: number
  /** True if the part is a change with its context lines. */
  changed: boolean
}

/** parts splits a diff into changed ranges, which are shown, and unchanged ranges, which are collapsed. */
function parts(all: Line[]): Part[] {
  const shown = new Uint8Array(all.length)
  all.forEach((line, i) => line.sign !== ' ' && shown.fill(1, Math.max(0, i - around), i + around + 1))
  const found: Part[] = []
  let to = 0
  while (to < all.length) {
    const from = to
    while (to < all.length && shown[to] === shown[from]) to++
    found.push({from, to, changed: shown[from] === 1 || to - from === 1}) // collapsing a single line would save no room
  }
  return found
}
