import type {JSX, RefObject} from 'preact'
import {useEffect, useLayoutEffect, useRef, useState} from 'preact/hooks'
import type {Editor, Note} from './codemirror'
import {newKnowledge} from './knowledge'

/** The server puts the hash of the file into this name. */
const editorFile: string = '/assets/editor.js'

interface Props {
  text: string
  /** The notes for the current text. While this is undefined, the editor keeps the previous notes. */
  notes: Note[] | undefined
  changed: (text: string) => void
  saved: () => void
  editor: RefObject<Editor | null>
}

/** Code shows the text editor. It falls back to a plain textarea if the editor's script cannot be loaded. */
export function Code(props: Props): JSX.Element {
  const {text, notes, changed, editor} = props
  const host = useRef<HTMLDivElement>(null)
  const latest = useRef(props)
  latest.current = props
  const [state, setState] = useState<'loading' | 'ready' | 'failed'>('loading')
  useEffect(() => {
    let isGone = false
    ;(import(editorFile) as Promise<typeof import('./codemirror')>).then(
      ({mount}) => {
        if (isGone) return
        editor.current = mount(host.current!, {
          text: latest.current.text,
          label: 'Text of the documents',
          knows: newKnowledge(),
          changed: (text) => latest.current.changed(text),
          saved: () => latest.current.saved(),
        })
        setState('ready')
      },
      () => setState('failed'),
    )
    return () => {
      isGone = true
      editor.current?.destroy()
      editor.current = null
    }
  }, [])
  useLayoutEffect(() => editor.current?.setText(text), [text, state])
  useLayoutEffect(() => notes && editor.current?.setNotes(notes), [notes, state])
  if (state === 'failed') {
    return (
      <label>
        The editor could not be loaded. Reload the page to try again, or edit the text below.
        <textarea class="code" spellcheck={false} value={text} onInput={(event) => changed(event.currentTarget.value)} />
      </label>
    )
  }
  return (
    <div class="code" ref={host}>
      <p class="soft">{state === 'loading' && 'Loading the editor…'}</p>
    </div>
  )
}
