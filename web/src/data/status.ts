import {computed, signal} from '@preact/signals'
import {loggedOut, logIn, loginState, problemFrom, read} from '../api/client'
import {nameOf} from '../api/access'
import type {Run, Status, Who} from '../api/types'
import {keep, kept} from './clock'

// Who leads, and whether this page reaches its replica at all.

export const status = signal<Status | undefined>()
export const caller = signal<Who | undefined>()

/** unreachableSince is since when no replica has answered this page, undefined while one does. */
export const unreachableSince = signal<number | undefined>()

/** heard records what a stream has said about who leads. */
export function heard(term: number | undefined, leader: string | undefined): void {
  unreachableSince.value = undefined
  const known = status.peek()
  if (!known || known.leader?.term === term) return
  status.value = {...known, leader: term && leader ? {name: leader, term} : undefined}
}

/** isOwn: the caller has asked for the run, and so cannot approve it. */
export function isOwn(run: Run): boolean {
  const who = caller.value
  return who !== undefined && who.kind !== 'anonymous' && [run.requested_by, ...(run.also_requested_by ?? [])].includes(nameOf(who))
}

const every = 5000
let timer = 0

async function look(): Promise<void> {
  clearTimeout(timer)
  let pause = every
  try {
    status.value = await read<Status>('/status')
    unreachableSince.value = undefined
    if (!status.value.leader) pause = 500
    caller.value ??= await read<Who>('/whoami')
  } catch (error) {
    const problem = problemFrom(error)
    if (loggedOut.peek()) return
    if (problem.status === 0) unreachableSince.value ??= Date.now()
    pause = 1000
  }
  clearTimeout(timer)
  if (!document.hidden) timer = window.setTimeout(look, pause)
}

/** login is where the browser stands: undefined until that is known. */
export const login = signal<'in' | 'out' | undefined>()
export const provider = signal(false)
/** linkCode is the code of a link that logs its reader in, until it is used. */
export const linkCode = signal('')

export const isIn = computed(() => login.value === 'in' && !loggedOut.value)

/** begin finds out whether the browser is logged in, and follows who leads from then on. A browser that was logged in is taken for it until then. */
export async function begin(): Promise<void> {
  linkCode.value ||= new URLSearchParams(location.hash.slice(1)).get('code') ?? ''
  if (!linkCode.value && kept('login') === 'in') login.value = 'in'
  if (location.hash) history.replaceState(null, '', location.pathname + location.search) // a code stays in no history
  for (let pause = 250; ; pause = Math.min(2 * pause, 2000)) {
    try {
      const state = await loginState()
      provider.value = state.provider
      let logged = state.logged_in
      if (linkCode.value && isThisMachine()) logged = (await useCode()) || logged // who opens a link wants to be who it is for
      unreachableSince.value = undefined
      loggedOut.value = false
      login.value = logged ? 'in' : 'out'
      keep('login', login.value)
      break
    } catch {
      unreachableSince.value ??= Date.now()
      await new Promise((resolve) => setTimeout(resolve, pause))
    }
  }
  if (login.value === 'in') await look()
}

/** isThisMachine: a link from elsewhere could log somebody in as another without their knowing; such a link is asked about. */
function isThisMachine(): boolean {
  return ['localhost', '127.0.0.1', '[::1]'].includes(location.hostname)
}

/** useCode logs in with the code of the link, which works once. */
async function useCode(): Promise<boolean> {
  const code = linkCode.value
  linkCode.value = ''
  try {
    await logIn({code})
    return true
  } catch (error) {
    refused.value = problemFrom(error).message
    return false
  }
}

addEventListener('hashchange', () => {
  if (location.hash.startsWith('#code=')) location.reload() // a link was opened where the page is open already
})

/** refused is why the link did not log in. */
export const refused = signal('')

document.addEventListener('visibilitychange', () => {
  if (!document.hidden && isIn.peek()) void look()
})
