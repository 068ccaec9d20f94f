import type {ComponentChildren, JSX} from 'preact'
import {useMemo, useState} from 'preact/hooks'
import {newKey, problemFrom, type Problem} from '../api/client'
import {CommandLine} from './command_line'
import {Dialog} from './dialog'

export interface Confirmed {
  reason: string
  /** The request's Idempotency-Key. It is made when the dialog opens: whatever is pressed how often, it takes effect once. */
  key: string
  waits: (problem: Problem) => void
}

interface Props {
  title: string
  /** What is about to change, and where. */
  facts: [string, ComponentChildren][]
  consequence: ComponentChildren
  /** What the button does, in one or two words. */
  action: string
  /** danger: it cannot be taken back. */
  danger?: boolean
  reason?: 'optional' | 'required' | 'none'
  line: (reason: string) => string[]
  send: (confirmed: Confirmed) => Promise<unknown>
  close: () => void
  children?: ComponentChildren
}

/** Confirm asks before anything is changed. */
export function Confirm({title, facts, consequence, action, danger, reason: wanted = 'optional', line, send, close, children}: Props): JSX.Element {
  const key = useMemo(newKey, [])
  const [reason, setReason] = useState('')
  const [sending, setSending] = useState(false)
  const [waiting, setWaiting] = useState('')
  const [problem, setProblem] = useState<Problem>()

  const submit = async (event: Event): Promise<void> => {
    event.preventDefault()
    if (sending) return
    setSending(true)
    setProblem(undefined)
    try {
      await send({reason: reason.trim(), key, waits: (problem) => setWaiting(problem.message)})
      close()
    } catch (error) {
      setProblem(problemFrom(error))
    }
    setSending(false)
    setWaiting('')
  }

  return (
    <Dialog title={title} close={close}>
      <form onSubmit={submit} onInput={() => problem?.status !== 409 && setProblem(undefined)}>
        <dl class="facts">
          <div>
            <dt>server</dt>
            <dd>{location.host}</dd>
          </div>
          {facts.map(([name, value]) => (
            <div key={name}>
              <dt>{name}</dt>
              <dd>{value}</dd>
            </div>
          ))}
        </dl>
        <p class="consequence">{consequence}</p>
        {children}
        {wanted !== 'none' && (
          <label>
            {wanted === 'optional' ? 'Reason (optional; it is recorded)' : 'Reason (it is recorded)'}
            <input value={reason} required={wanted === 'required'} maxLength={1000} onInput={(event) => setReason(event.currentTarget.value)} />
          </label>
        )}
        <CommandLine args={line(reason.trim())} />
        {problem && (
          <p class="problem" role="alert">
            {problem.message}
          </p>
        )}
        {waiting && (
          <p class="soft" role="status">
            Trying again: {waiting}
          </p>
        )}
        <div class="buttons">
          <button type="button" onClick={close} autofocus>
            {problem?.status === 409 ? 'Close' : 'Back'}
          </button>
          {problem?.status !== 409 && (
            <button class={danger ? 'danger' : 'main'} disabled={sending}>
              {sending ? 'Sending…' : action}
            </button>
          )}
        </div>
      </form>
    </Dialog>
  )
}
