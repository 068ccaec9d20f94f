// The editor is a separate bundle that is loaded on demand. It shares no code with the rest of the page.

import {acceptCompletion, autocompletion, type CompletionSource} from '@codemirror/autocomplete'
import {defaultKeymap, history, historyKeymap, indentWithTab, isolateHistory} from '@codemirror/commands'
import {yaml} from '@codemirror/lang-yaml'
import {bracketMatching, HighlightStyle, indentService, syntaxHighlighting} from '@codemirror/language'
import {search, searchKeymap} from '@codemirror/search'
import {StateEffect, StateField, type Range, type Text} from '@codemirror/state'
import {Decoration, EditorView, highlightActiveLineGutter, highlightSpecialChars, keymap, lineNumbers, type DecorationSet} from '@codemirror/view'
import {tags} from '@lezer/highlight'
import {suggest, type Knowledge} from './suggestions'

/** Note is shown below a line. Lines and columns count from 1, columns in characters. */
export interface Note {
  line: number
  column: number
  message: string
  isWarning: boolean
}

export interface Options {
  text: string
  label: string
  knows: Knowledge
  changed: (text: string) => void
  /** Ctrl-S was pressed. */
  saved: () => void
}

export interface Editor {
  /** setText replaces the text, in a step that can be undone. */
  setText: (text: string) => void
  setNotes: (notes: Note[]) => void
  goTo: (line: number, column: number) => void
  destroy: () => void
}

/** mount makes an editor in an element. */
export function mount(host: HTMLElement, {text, label, knows, changed, saved}: Options): Editor {
  // In a shadow root CodeMirror constructs its style sheet. Elsewhere it needs a style element, which the Content-Security-Policy refuses.
  const root = host.attachShadow({mode: 'open'})
  let replacing = false
  const view = new EditorView({
    root,
    parent: root,
    doc: text,
    extensions: [
      lineNumbers(),
      highlightActiveLineGutter(),
      highlightSpecialChars({addSpecialChars: /[\u00a0\u200c\u200d\u202a-\u202f\u2060\u2068]/}),
      history(),
      yaml(),
      indentService.of((context, pos) => indentAfter(context.lineAt(pos, -1).text)),
      syntaxHighlighting(colours),
      bracketMatching(),
      search({top: true}),
      autocompletion({override: [completions(knows)], icons: false, activateOnCompletion: ({apply}) => apply !== undefined}),
      keymap.of([{key: 'Tab', run: acceptCompletion}, indentWithTab, {key: 'Mod-s', run: () => (saved(), true)}, ...defaultKeymap, ...historyKeymap, ...searchKeymap]),
      EditorView.domEventHandlers({beforeinput: typeOverSelection}),
      notes,
      theme,
      EditorView.lineWrapping,
      EditorView.contentAttributes.of({'aria-label': label, tabindex: '0'}),
      EditorView.updateListener.of((update) => update.docChanged && !replacing && changed(update.state.doc.toString())),
    ],
  })
  // The page's key handler sees only the shadow host, not a text field, so it would treat typed characters as shortcuts.
  host.addEventListener('keydown', (event) => event.ctrlKey || event.metaKey || event.stopPropagation())
  return {
    setText: (text) => {
      if (text === view.state.doc.toString()) return
      replacing = true
      view.dispatch({changes: {from: 0, to: view.state.doc.length, insert: text}, selection: {anchor: 0}, effects: setNotes.of([]), annotations: isolateHistory.of('full')})
      replacing = false
    },
    setNotes: (all) => view.dispatch({effects: setNotes.of(all)}),
    goTo: (line, column) => {
      const anchor = offsetOf(view.state.doc, line, column)
      view.dispatch({selection: {anchor}, effects: EditorView.scrollIntoView(anchor, {y: 'center'})})
      view.focus()
    },
    destroy: () => view.destroy(),
  }
}

/**
 * typeOverSelection replaces the selection with the typed text.
 * Chromium's default handling would preserve the old colour in a style attribute, which the Content-Security-Policy forbids.
 */
function typeOverSelection({inputType, data}: InputEvent, view: EditorView): boolean {
  if (inputType !== 'insertText' || data === null || view.state.selection.main.empty) return false
  view.dispatch(view.state.replaceSelection(data), {userEvent: 'input.type', scrollIntoView: true})
  return true
}

function completions(knows: Knowledge): CompletionSource {
  return async ({state, pos, explicit}) => {
    const found = await suggest(state.doc.toString(), pos, knows)
    // Before a word is typed, open the list automatically only for a value. Enter on an empty line must still insert a new line.
    if (!found || !(found.word || explicit || state.sliceDoc(pos - 2, pos) === ': ')) return null
    // Do not suggest a value that is already typed in full.
    if (!explicit && found.options.some(({label, apply}) => label === found.word && !apply)) return null
    return {from: pos - found.word.length, options: found.options}
  }
}

/**
 * indentAfter returns the indentation for a new line.
 * It aligns with the previous key, or goes one level deeper if that key has no value.
 */
function indentAfter(line: string): number {
  const [, spaces, dashes, rest] = /^( *)((?:- +)*)(.*)/.exec(line)!
  const content = rest!.replace(/(?:^|\s+)#.*/, '').trimEnd()
  if (/:(?: [|>][-+]?)?$/.test(content)) return spaces!.length + dashes!.length + 2
  return spaces!.length + (/^[\w-]+: /.test(content) ? dashes!.length : 0)
}

function offsetOf(text: Text, line: number, column: number): number {
  const at = text.line(Math.max(1, Math.min(line, text.lines)))
  return at.from + [...at.text].slice(0, Math.max(0, column - 1)).join('').length
}

const setNotes = StateEffect.define<Note[]>()

/** notes holds the decorations. They move with each edit until the next check replaces them. */
const notes = StateField.define<DecorationSet>({
  create: () => Decoration.none,
  update(shown, {effects, changes, newDoc}) {
    const all = effects.find((effect) => effect.is(setNotes))?.value as Note[] | undefined
    return all ? Decoration.set(decorations(newDoc, all), true) : shown.map(changes)
  },
  provide: (field) => EditorView.decorations.from(field),
})

/**
 * decorations underlines the word that each note points at, and shows the message below the line.
 * The messages are CSS generated content.
 * With a block widget, a character typed just before the widget would replace the line break.
 */
function decorations(text: Text, all: Note[]): Range<Decoration>[] {
  const underlines: Range<Decoration>[] = []
  const byLine = new Map<number, Note[]>()
  for (const note of all) {
    const from = offsetOf(text, note.line, note.column)
    const line = text.lineAt(from)
    const length = /^.[^\s:,\]}]*/u.exec(text.sliceString(from, line.to))?.[0].length
    if (length) underlines.push(Decoration.mark({class: note.isWarning ? 'wrong warning' : 'wrong'}).range(from, from + length))
    byLine.set(line.from, [...(byLine.get(line.from) ?? []), note])
  }
  const below = [...byLine].map(([start, notes]) =>
    Decoration.line({class: notes[0]!.isWarning ? 'noted warning' : 'noted', attributes: {'data-note': notes.map((note) => note.message).join('\n')}}).range(start),
  )
  return [...underlines, ...below]
}

const colours = HighlightStyle.define([
  {tag: tags.definition(tags.propertyName), color: 'var(--link)'},
  {tag: [tags.string, tags.special(tags.string)], color: 'var(--good)'},
  {tag: [tags.labelName, tags.meta, tags.typeName], color: 'var(--odd)'},
  {tag: tags.comment, color: 'var(--soft)', fontStyle: 'italic'},
])

const monospace = "12.5px/1.6 ui-monospace, 'SF Mono', Menlo, 'DejaVu Sans Mono', monospace"
const control = {font: 'inherit', color: 'inherit', background: 'var(--back)', border: '1px solid var(--line)', borderRadius: 'var(--radius)'}

const theme = EditorView.theme({
  '&': {height: '100%', color: 'var(--text)', background: 'var(--back)'},
  '&.cm-focused': {outline: 'none'},
  '.cm-scroller': {font: monospace, overflow: 'auto'},
  '.cm-content': {caretColor: 'var(--text)', padding: '8px 0'},
  '.cm-line': {padding: '0 8px'},
  '.cm-gutters': {background: 'var(--back-2)', color: 'var(--soft)', borderColor: 'var(--line)'},
  '.cm-lineNumbers .cm-gutterElement': {minWidth: '36px', padding: '0 8px'},
  '.cm-activeLineGutter': {background: 'var(--back-3)', color: 'var(--text)'},
  '.cm-specialChar': {color: 'var(--bad)'},
  '&.cm-focused .cm-matchingBracket, .cm-searchMatch': {background: 'var(--back-3)', outline: '1px solid var(--soft)'},
  '.cm-searchMatch-selected': {background: 'var(--warn-back)'},
  '.cm-panels, .cm-panels-top': {background: 'var(--back-2)', color: 'var(--text)', borderColor: 'var(--line)', zIndex: 'auto'},
  '.cm-textfield, .cm-button, .cm-button:active': control,
  '.cm-panel.cm-search [name=close]': {color: 'inherit', padding: '4px 6px'},
  '.cm-tooltip': {background: 'var(--back)', border: '1px solid var(--line)', borderRadius: 'var(--radius)', boxShadow: '0 4px 16px rgb(0 0 0 / .15)'},
  '.cm-tooltip.cm-tooltip-autocomplete > ul': {font: monospace, maxHeight: '18em'},
  '.cm-tooltip.cm-tooltip-autocomplete > ul > li': {padding: '3px 8px'},
  '.cm-tooltip-autocomplete ul li[aria-selected]': {background: 'var(--link)', color: 'var(--back)'},
  '.cm-tooltip.cm-completionInfo': {padding: '6px 10px', fontSize: '13px'},
  '.cm-completionMatchedText': {textDecoration: 'none', fontWeight: '700'},
  '.cm-completionDetail': {marginLeft: '12px'},
  '.wrong': {textDecoration: 'underline wavy var(--bad)', textUnderlineOffset: '3px', textDecorationSkipInk: 'none'},
  '.wrong.warning': {textDecorationColor: 'var(--warn)'},
  '.noted::after': {
    content: 'attr(data-note)',
    display: 'block',
    margin: '0 -8px',
    padding: '3px 8px',
    borderLeft: '3px solid',
    color: 'var(--bad)',
    background: 'var(--bad-back)',
    font: '13px/1.45 system-ui, sans-serif',
    whiteSpace: 'pre-line',
  },
  '.noted.warning::after': {color: 'var(--warn)', background: 'var(--warn-back)'},
})
