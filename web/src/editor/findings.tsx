import type {JSX} from 'preact'
import type {CheckedDraft, Finding} from '../api/types'
import {count} from '../data/runs'
import {Collisions} from '../schedules/times'
import {CommandLine} from '../ui/command_line'
import {Mark} from '../ui/mark'
import {Time} from '../ui/time'
import type {Check} from './check'
import type {Note} from './codemirror'

export function notesOf({problems, documents}: CheckedDraft): Note[] {
  const note = (isWarning: boolean) => (finding: Finding): Note => ({...finding, isWarning})
  return [...problems.map(note(false)), ...documents.flatMap((document) => (document.warnings ?? []).map(note(true)))]
}

/** Verdict is the result of a check in a few words. */
export function Verdict({checked, isCurrent, problem}: Check): JSX.Element {
  if (isCurrent && problem) return <Mark like="UNKNOWN">not checked</Mark>
  if (!isCurrent || !checked) return <Mark like="WAITING">checking…</Mark>
  const notes = notesOf(checked)
  if (checked.problems.length > 0) return <Mark like="FAILED">{count(notes.length, 'problem')}</Mark>
  return <Mark like="DONE">{notes.length > 0 ? `valid, with ${count(notes.length, 'warning')}` : 'no problems'}</Mark>
}

/** Findings lists the problems and warnings of a check. Clicking a line number moves the cursor there. */
export function Findings({check: {checked, problem}, goTo}: {check: Check; goTo: (line: number, column: number) => void}): JSX.Element {
  return (
    <>
      <h2>Check</h2>
      {problem && <p class="problem">The text could not be checked: {problem.message}</p>}
      {checked && (
        <ul class="findings">
          {notesOf(checked).map(({line, column, message, isWarning}, i) => (
            <li key={i} class={isWarning ? 'warn' : 'bad'}>
              {line > 0 && (
                <button type="button" class="plain" onClick={() => goTo(line, column)}>
                  line {line}
                </button>
              )}
              <span>
                {isWarning && 'warning: '}
                {message}
              </span>
            </li>
          ))}
          {checked.documents.map(({kind, name, next_ts, collisions}) => (
            <li key={kind + name} class="good">
              <span>
                {kind} <b>{name}</b> is valid. <NextTimes of={next_ts} />
                <Collisions of={collisions} />
              </span>
            </li>
          ))}
        </ul>
      )}
      <p class="soft">The server checks the text while you type. Nothing is stored before you apply it.</p>
      <CommandLine args={['validate', '-f', 'FILE']} />
    </>
  )
}

/** NextTimes are the next due times of a schedule. */
export function NextTimes({of}: {of: string[] | undefined}): JSX.Element | null {
  if (!of) return null
  return (
    <>
      It is due{' '}
      {of.map((ts, i) => (
        <span key={ts}>
          {i > 0 && ', then '}
          <Time ts={ts} />
        </span>
      ))}
      .
    </>
  )
}
