// Keys that work everywhere, but not while somebody types or a dialog is open.

export const keys: [string, string][] = [
  ['/', 'jump to a node, cluster, playbook, run or command'],
  ['Ctrl-K', 'the same, also while you type'],
  ['f', 'filter this screen'],
  ['j k', 'next, previous row'],
  ['← → ↑ ↓', 'move between the cells of a run; Space chooses one for a retry'],
  ['Enter', 'open the row or the cell'],
  ['n', 'next thing that needs a person'],
  ['Esc', 'close'],
  ['?', 'these keys'],
]

/** step moves the focus to the next or previous element that matches the selector. If none has the focus, it starts at either end. */
function step(selector: string, by: 1 | -1): void {
  const all = [...document.querySelectorAll<HTMLElement>(selector)]
  const at = all.indexOf(document.activeElement as HTMLElement)
  const next = all[at < 0 ? (by > 0 ? 0 : all.length - 1) : at + by]
  next?.focus()
  next?.scrollIntoView({block: 'nearest'})
}

export function listenToKeys(help: () => void, jump: () => void): void {
  addEventListener('keydown', (event) => {
    const target = event.target as HTMLElement
    if (event.defaultPrevented || event.altKey || document.querySelector('dialog[open]')) return
    if (event.ctrlKey || event.metaKey) {
      if (event.key !== 'k') return
      event.preventDefault()
      return jump()
    }
    if (target.isContentEditable) return
    if (target.closest('input, textarea, select')) {
      if (event.key === 'Escape') target.blur()
      return
    }
    switch (event.key) {
      case '/':
        jump()
        break
      case 'f':
        document.querySelector<HTMLElement>('[data-find]')?.focus()
        break
      case 'j':
        step('[data-row]', 1)
        break
      case 'k':
        step('[data-row]', -1)
        break
      case 'n':
        step('[data-needs] [data-row]', 1)
        break
      case 'Enter':
        if (!target.matches('[data-row]')) return
        target.click()
        break
      case '?':
        help()
        break
      default:
        return
    }
    event.preventDefault()
  })
}
