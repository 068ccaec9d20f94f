import type {ComponentChildren, JSX, RefObject} from 'preact'
import {useEffect, useId, useRef} from 'preact/hooks'

interface Props {
  label: string
  value: string
  set: (value: string) => void
  required?: boolean
  /** It gets the focus when its dialog opens. */
  autofocus?: boolean
  hint?: ComponentChildren
  problem?: string
  placeholder?: string
  type?: 'datetime-local'
  /** The allowed values with their labels. They turn the field into a dropdown. */
  choices?: [string, string][]
  /** Suggested values with their labels. The user may also type another value. */
  offers?: [string, string][]
}

/** Field is a form input with its label, hint and validation error. */
export function Field({label, value, set, required, autofocus, hint, problem, placeholder, type, choices, offers}: Props): JSX.Element {
  const id = useId()
  const shared = {value, autofocus, 'aria-required': required, 'aria-invalid': problem ? true : undefined, 'aria-describedby': id}
  const change = (event: {currentTarget: {value: string}}): void => set(event.currentTarget.value)
  const options = (all: [string, string][]): JSX.Element[] =>
    all.map(([value, text]) => (
      <option key={value} value={value}>
        {text}
      </option>
    ))
  return (
    <div class="field">
      <label>
        <span>
          <b>{label}</b> {required && <span class="tag">required</span>}
        </span>
        {choices ? (
          <select {...shared} onChange={change}>
            {options(choices)}
          </select>
        ) : (
          <input {...shared} type={type as 'text'} list={offers && id + 'offers'} placeholder={placeholder} autocapitalize="off" spellcheck={false} onInput={change} />
        )}
      </label>
      {offers && <datalist id={id + 'offers'}>{options(offers)}</datalist>}
      <div id={id}>
        {problem && (
          <p class="problem" role="alert">
            {problem}
          </p>
        )}
        {hint && <p class="soft">{hint}</p>}
      </div>
    </div>
  )
}

/** useFocusOnProblem returns the ref of a form. Whenever cause changes, the first of its fields that has a problem gets the focus. */
export function useFocusOnProblem(cause: unknown): RefObject<HTMLFormElement | null> {
  const form = useRef<HTMLFormElement | null>(null)
  useEffect(() => form.current?.querySelector<HTMLElement>('[aria-invalid]')?.focus(), [cause])
  return form
}
