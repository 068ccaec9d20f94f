import {batch, signal} from '@preact/signals'

// The URL holds the state of the view, so that a shared link opens the same view.

export const path = signal(location.pathname)
export const query = signal(new URLSearchParams(location.search))

/** visits counts how often the user has gone to another address. */
export const visits = signal(0)

function changed(): void {
  path.value = location.pathname
  query.value = new URLSearchParams(location.search)
}

function visited(): void {
  batch(() => {
    changed()
    visits.value++
  })
}

/** go shows another screen. */
export function go(to: string): void {
  history.pushState(null, '', to)
  visited()
  scrollTo(0, 0)
}

/** setQuery updates the URL's query parameters. An empty value removes the parameter. */
export function setQuery(values: Record<string, string | undefined>): void {
  const next = new URLSearchParams(query.peek())
  for (const [name, value] of Object.entries(values)) value ? next.set(name, value) : next.delete(name)
  const text = next.toString()
  history.replaceState(null, '', location.pathname + (text ? '?' + text : ''))
  changed()
}

/** match matches a path against a pattern such as /runs/:id. It returns the named segments, or undefined if the path does not match. */
export function match(pattern: string, given: string): Record<string, string> | undefined {
  const parts = given.replace(/\/$/, '').split('/')
  const wanted = pattern.replace(/\/$/, '').split('/')
  if (parts.length !== wanted.length) return undefined
  const named: Record<string, string> = {}
  for (const [i, part] of wanted.entries()) {
    if (part.startsWith(':')) named[part.slice(1)] = decode(parts[i]!)
    else if (part !== parts[i]) return undefined
  }
  return named
}

function decode(text: string): string {
  try {
    return decodeURIComponent(text)
  } catch {
    return text
  }
}

/** followLinks intercepts clicks on links to screens, and navigates without reloading the page. */
export function followLinks(isScreen: (path: string) => boolean): void {
  addEventListener('popstate', visited)
  document.addEventListener('click', (event) => {
    const link = (event.target as Element).closest('a')
    if (!link || event.defaultPrevented || event.button !== 0 || event.metaKey || event.ctrlKey || event.shiftKey || event.altKey) return
    const to = new URL(link.href)
    if (link.target || to.hash || link.hasAttribute('download') || to.origin !== location.origin || !isScreen(to.pathname)) return
    event.preventDefault()
    go(to.pathname + to.search)
  })
}
