import type {ComponentChildren, JSX} from 'preact'
import {useMemo, useRef, useState} from 'preact/hooks'
import {ask, pathWith} from '../api/client'
import type {Applied, AppliedOutputBody, Consequence} from '../api/types'
import {linesOf} from '../playbooks/text'
import {go} from '../router'
import {Confirm} from '../ui/confirm'
import {Foreseen} from '../ui/foreseen'
import {Ago} from '../ui/time'
import {useCheck} from './check'
import {Code} from './code'
import type {Editor} from './codemirror'
import {Comparison} from './comparison'
import {Findings, notesOf, Verdict} from './findings'
import {useKept} from './kept'
import {pathOf} from './paths'
import {applyPath, firstPlaybook, type Draft, type Stored} from './subject'
import {Trial, type TrialInput} from './trial'

/** The largest file that the server accepts, in bytes. */
const maxFile = 1 << 20

type Pane = 'Check' | 'Compare' | 'Plan'

interface Props {
  heading: ComponentChildren
  /** The name under which the draft is kept. For a stored document, it is KIND/NAME. */
  what: string
  /** undefined for new documents. */
  stored?: Stored
  /** readAgain reads the stored document again. */
  readAgain?: () => void
  hasPlan: boolean
}

/** Workbench shows the editor beside panes that check, compare and plan the text before it is applied. */
export function Workbench({heading, what, stored, readAgain, hasPlan}: Props): JSX.Element {
  const [draft, setDraft, isSafe] = useKept<Draft>(what)
  const base = stored?.text ?? firstPlaybook
  const text = draft?.text ?? base
  const setText = (text: string): void => setDraft(text === base ? undefined : {text, base: draft?.base ?? base, ts: Date.now()})
  const isOutdated = stored !== undefined && draft !== undefined && draft.base !== base && draft.text !== base

  const check = useCheck(text)
  const notes = useMemo(() => (check.isCurrent ? (check.checked ? notesOf(check.checked).filter(({line}) => line > 0) : []) : undefined), [check.isCurrent, check.checked])
  const editor = useRef<Editor | null>(null)
  const results = useRef<HTMLElement>(null)
  const [pane, setPane] = useState<Pane>('Check')
  const [plans, setPlans] = useState(0)
  const [input, setInput] = useState<TrialInput>({})
  const [applying, setApplying] = useState(false)
  const foreseen = useRef<Consequence | undefined>(undefined)
  const [notice, setNotice] = useState('')
  const [discarded, setDiscarded] = useState<Draft>()

  const show = (pane: Pane): void => {
    setPane(pane)
    if (pane === 'Check') check.again()
    if (pane === 'Compare') readAgain?.()
    if (pane === 'Plan') setPlans(plans + 1)
    results.current?.scrollIntoView({block: 'nearest'})
  }
  const apply = (): void => {
    const first = check.isCurrent ? check.checked?.problems[0] : undefined
    if (first) {
      setPane('Check')
      editor.current?.goTo(first.line, first.column)
      return
    }
    readAgain?.()
    setApplying(true)
  }
  const replace = (text: string): void => {
    setDiscarded(draft)
    setText(text)
  }
  const open = async (field: HTMLInputElement): Promise<void> => {
    const file = field.files?.[0]
    if (!file) return
    try {
      if (file.size > maxFile) throw new Error('it is larger than 1 MiB')
      replace(linesOf(new TextDecoder('utf-8', {fatal: true}).decode(await file.arrayBuffer())).join('\n') + '\n')
      setNotice('')
    } catch (error) {
      setNotice(`${file.name} was not opened: ${error instanceof TypeError ? 'it is not UTF-8' : (error as Error).message}.`)
    }
    field.value = ''
  }
  const outdated = isOutdated && (
    <p class="warning" role="status">
      The stored text has changed since you began; it is revision {stored.revision} now. Your text would undo that change: <i>Compare</i> shows it.
    </p>
  )

  return (
    <>
      <div class="title editing">
        <h1>{heading}</h1>
        <div class="commands">
          {(hasPlan ? (['Check', 'Compare', 'Plan'] as const) : (['Check', 'Compare'] as const)).map((name) => (
            <button key={name} type="button" aria-pressed={pane === name} onClick={() => show(name)}>
              {name}
            </button>
          ))}
          <button type="button" class="main" onClick={apply}>
            Apply…
          </button>
        </div>
      </div>
      {outdated}
      {!isSafe && <p class="warning">This browser cannot keep your text. Apply or copy it before you leave the page.</p>}
      {notice && (
        <p class="problem" role="alert">
          {notice}
        </p>
      )}
      <div class="workbench">
        <section aria-label="Text">
          <div class="state-of-text">
            <span role="status">
              <Verdict {...check} />
            </span>
            <span class="soft">
              {draft && text !== base ? (
                <>
                  draft{isSafe && ' kept in this browser'}, <Ago ts={draft.ts} />
                </>
              ) : (
                stored && `revision ${stored.revision}${stored.isMade ? ', generated from its stored values' : ''}`
              )}
            </span>
            {discarded && (
              <button type="button" class="plain" onClick={() => (setDraft(discarded), setDiscarded(draft))}>
                Bring my text back
              </button>
            )}
            {draft && (
              <button type="button" class="plain" onClick={() => replace(base)}>
                Discard changes
              </button>
            )}
            <label class="file">
              Open a file
              <input type="file" accept=".yaml,.yml,.json" onChange={(event) => void open(event.currentTarget)} />
            </label>
          </div>
          <Code text={text} notes={notes} changed={setText} saved={apply} editor={editor} />
          <p class="soft keys">
            <kbd>Ctrl-Space</kbd> complete <kbd>Ctrl-F</kbd> find <kbd>Ctrl-S</kbd> apply <kbd>Esc</kbd>
            <kbd>Tab</kbd> leave the editor
          </p>
        </section>
        <section class="results" aria-label={pane} tabIndex={0} ref={results}>
          {pane === 'Check' && <Findings check={check} goTo={(line, column) => editor.current?.goTo(line, column)} />}
          {pane === 'Compare' && <Comparison text={text} stored={stored} checked={check.checked} />}
          {pane === 'Plan' && <Trial text={text} check={check} input={input} setInput={setInput} asked={plans} />}
        </section>
      </div>
      {applying && (
        <Confirm
          title="Apply your text?"
          facts={[]}
          consequence={<Foreseen path="/apply" body={text} seen={foreseen} />}
          action={isOutdated ? 'Apply anyway' : 'Apply'}
          danger={isOutdated}
          reason="none"
          line={() => ['apply', '-f', 'FILE']}
          send={async ({write}) => {
            // The request names the revisions that the user has seen: that of the editor, and otherwise those in this dialog.
            const seen = {...(foreseen.current ?? (await ask<Consequence>('/apply/consequence', text))).base}
            if (stored && seen[what]) seen[what] = stored.revision
            const {items} = await write<AppliedOutputBody>('POST', applyPath(seen), text)
            setDraft(undefined)
            go(screenOf(items[0]!, items.length))
          }}
          close={() => (setApplying(false), readAgain?.())}
        >
          {outdated}
          {hasPlan && <p class="soft">Runs that have started keep their revision.</p>}
        </Confirm>
      )}
    </>
  )
}

/** screenOf returns the URL to open after an apply, given the first document and the number of documents. */
function screenOf({kind, name, revision, created}: Applied, applied: number): string {
  if (kind === 'Cluster') return '/clusters/' + encodeURIComponent(name)
  if (kind === 'Schedule' || kind === 'Freeze') return pathWith('/schedules', {[kind.toLowerCase()]: name})
  if (applied > 1) return '/playbooks'
  return pathWith(pathOf('playbook', name), created && revision && revision > 1 ? {revision, against: revision - 1} : {})
}
