import type {ComponentChildren, JSX} from 'preact'
import {useLayoutEffect, useMemo, useRef, useState} from 'preact/hooks'
import {problemFrom, type Problem} from '../api/client'
import {retryTimeout, Sending} from '../api/sending'
import {CommandLine} from './command_line'
import {Dialog} from './dialog'
import {Facts} from './facts'
import {Message} from './message'
import {notice} from './notice'
import {span} from './time'

export interface Confirmed {
  reason: string
  /** The only way in which the page changes anything. */
  write: Sending['write']
}

interface Props {
  title: string
  /** What is about to change, and where. */
  facts: [string, ComponentChildren][]
  consequence: ComponentChildren
  /** What the button does, in one or two words. */
  action: string
  /** True if the command cannot be undone. */
  danger?: boolean
  reason?: 'optional' | 'required' | 'none'
  line: (reason: string) => string[]
  send: (confirmed: Confirmed) => Promise<unknown>
  close: () => void
  children?: ComponentChildren
}

/** Confirm is the dialog that confirms and sends a change. Closing the dialog in any way stops all retries. */
export function Confirm({title, facts, consequence, action, danger, reason: wanted = 'optional', line, send, close, children}: Props): JSX.Element {
  const command = useMemo(() => new Sending(), [])
  const [reason, setReason] = useState('')
  const [sending, setSending] = useState(false)
  const [problem, setProblem] = useState<Problem>()
  /** The title of a command that was confirmed, and is neither done nor refused. */
  const unanswered = useRef('')
  const fate = (): string => (command.inDoubt ? 'It may have arrived: check the state before you repeat it.' : 'It was not sent, so nothing has changed.')
  useLayoutEffect(
    () => () => {
      command.stop()
      if (unanswered.current) notice.value = {warns: command.inDoubt, text: `Stopped trying to send “${unanswered.current}”. ${fate()}`}
    },
    [],
  )

  const write: Sending['write'] = async <T,>(method: string, path: string, body?: unknown) => {
    const answer = await command.write<T>(method, path, body)
    unanswered.current = '' // clear it now, because send may navigate away and unmount the dialog
    return answer
  }
  const submit = async (event: Event): Promise<void> => {
    event.preventDefault()
    if (sending) return
    setSending(true)
    setProblem(undefined)
    notice.value = undefined
    unanswered.current = title.replace(/\?$/, '')
    try {
      await send({reason: reason.trim(), write})
      close()
    } catch (error) {
      setProblem(problemFrom(error))
      if (!command.inDoubt) unanswered.current = ''
    }
    setSending(false)
  }

  return (
    <Dialog title={title} close={close}>
      <form onSubmit={submit} onInput={() => problem?.status !== 409 && setProblem(undefined)}>
        <Facts of={[['server', location.host], ...facts]} />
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
            {problem.isTransient ? `Gave up after ${span(retryTimeout)}: ${problem.message}. ${fate()}` : <Message of={problem} />}
          </p>
        )}
        {command.delay.value && (
          <p class="soft" role="status">
            Trying again: {command.delay.value}. Press Back to stop.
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
