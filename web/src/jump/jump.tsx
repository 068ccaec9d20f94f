import {batch, signal} from '@preact/signals'
import type {JSX} from 'preact'
import {useEffect, useLayoutEffect, useRef, useState} from 'preact/hooks'
import {go} from '../router'
import {askFor} from './asked'
import {wordsOf} from './rank'
import {useTargets, type Target} from './targets'

/** jumped counts the jumps. Each jump remounts the screen, so that forms take their initial values from the new URL. */
export const jumped = signal(0)

/** Jump finds nodes, clusters, playbooks, runs and commands by what the user types. */
export function Jump({help, close}: {help: () => void; close: () => void}): JSX.Element {
  const dialog = useRef<HTMLDialogElement>(null)
  const [text, setText] = useState('')
  const [chosen, setChosen] = useState<string>()
  const [entered, setEntered] = useState(false)
  const {groups, pending, problem} = useTargets(wordsOf(text), help)
  const targets = groups.flatMap((group) => group.targets)
  const at = Math.max(0, targets.findIndex((target) => target.id === chosen))

  const leave = (): void => {
    dialog.current?.close() // gives the focus back
    close()
  }
  const take = ({to, command, act}: Target): void =>
    batch(() => {
      leave()
      act?.()
      if (!to) return
      go(to)
      jumped.value++
      if (command) askFor(command)
    })

  useLayoutEffect(() => dialog.current!.showModal(), [])
  useEffect(() => void document.getElementById('jump-' + at)?.scrollIntoView({block: 'nearest'}), [at, text])
  // If the user presses Enter before the results arrive, wait for the results, unless a row is already selected.
  useEffect(() => {
    if (!entered || (pending && chosen === undefined)) return
    setEntered(false)
    if (targets[at]) take(targets[at])
  }, [entered, pending])

  const pressed = (event: KeyboardEvent): void => {
    const by = event.key === 'ArrowDown' ? 1 : event.key === 'ArrowUp' ? -1 : 0
    if (by) setChosen(targets.at((at + by) % targets.length)?.id)
    else if (event.key === 'Enter' && !event.isComposing) setEntered(true)
    else if (event.key === 'Escape' || (event.key === 'k' && (event.ctrlKey || event.metaKey))) leave()
    else return
    event.preventDefault()
    event.stopPropagation() // a panel behind the dialog stays open
  }

  return (
    <dialog ref={dialog} class="jump" aria-label="Jump to" onCancel={leave} onKeyDown={pressed} onClick={(event) => event.target === dialog.current && leave()}>
      <input
        role="combobox"
        aria-label="Jump to"
        aria-expanded="true"
        aria-autocomplete="list"
        aria-controls="jump-targets"
        aria-activedescendant={targets.length ? 'jump-' + at : undefined}
        placeholder="A node, cluster, version, playbook, run or command"
        autocomplete="off"
        autocapitalize="off"
        spellcheck={false}
        maxLength={200}
        value={text}
        onInput={(event) => {
          setText((event.currentTarget.value = event.currentTarget.value.replace(/^\//, ''))) // the key that opens the search
          setChosen(undefined)
          setEntered(false)
        }}
      />
      <div id="jump-targets" role="listbox" aria-label="Found" aria-busy={pending}>
        {groups.map((group) => (
          <div key={group.title} role="group" aria-label={group.title}>
            <div class="kind" aria-hidden="true">
              {group.title} {group.more && <span>type more to find others</span>}
            </div>
            {group.targets.map((target) => (
              <div key={target.id} id={'jump-' + targets.indexOf(target)} role="option" aria-selected={target === targets[at]} onClick={() => take(target)}>
                <span>{target.name}</span> <span class="soft">{target.about}</span>
              </div>
            ))}
          </div>
        ))}
      </div>
      <p class={problem ? 'problem' : 'soft'} role="status">
        {problem ? (
          'Some results are missing: ' + problem
        ) : (
          <>
            <kbd>↑</kbd> <kbd>↓</kbd> choose · <kbd>Enter</kbd> open · <kbd>Esc</kbd> close
          </>
        )}
      </p>
    </dialog>
  )
}
