import {computed, signal} from '@preact/signals'
import {loggedOut, logIn, loginState, problemFrom, read} from '../api/client'
import {nameOf} from '../api/access'
import type {Run, Status, Who} from '../api/types'
import {keep, kept} from './clock'

// Tracks the login, the current leader, and whether the page can reach its replica.

export const status = signal<Status | undefined>()
export const caller = signal<Who | undefined>()

/** unreachableSince is the time at which the server stopped responding. It is undefined while the server responds. */
export const unreachableSince = signal<number | undefined>()

/** recordLeader records the leader that a stream's heartbeat reports. */
export function recordLeader(term: number | undefined, leader: string | undefined): void {
  unreachableSince.value = undefined
  const known = status.peek()
  if (!known || known.leader?.term === term) return
  status.value = {...known, leader: term && leader ? {name: leader, term} : undefined}
}

/** isOwn reports whether the caller requested the run, and therefore cannot approve it. */
export function isOwn(run: Run): boolean {
  const who = caller.value
  return who !== undefined && who.kind !== 'anonymous' && [run.requested_by, ...(run.also_requested_by ?? [])].includes(nameOf(who))
}

const every = 5000
let timer = 0

async function pollStatus(): Promise<void> {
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
  if (!document.hidden) timer = window.setTimeout(pollStatus, pause)
}

/** login says whether the browser is logged in. It is undefined until that is known. */
export const login = signal<'in' | 'out' | undefined>()
export const provider = signal(false)
/** linkCode holds the one-time code of a login link until the code is used. */
export const linkCode = signal('')

export const isIn = computed(() => login.value === 'in' && !loggedOut.value)

/**
 * begin checks whether the browser is logged in, and then starts polling the status.
 * Until the server responds, it assumes that an earlier login is still valid.
 */
export async function begin(): Promise<void> {
  linkCode.value ||= new URLSearchParams(location.hash.slice(1)).get('code') ?? ''
  if (!linkCode.value && kept('login') === 'in') login.value = 'in'
  if (location.hash) history.replaceState(null, '', location.pathname + location.search) // keep the login code out of the browser's history
  for (let pause = 250; ; pause = Math.min(2 * pause, 2000)) {
    try {
      const state = await loginState()
      provider.value = state.provider
      let logged = state.logged_in
      if (linkCode.value && isThisMachine()) logged = (await useCode()) || logged // the link replaces any current login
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
  if (login.value === 'in') await pollStatus()
}

/**
 * isThisMachine reports whether the page comes from localhost. Only then does a login link work without a confirmation.
 * On other hosts, a link from a stranger could silently log the user in as somebody else.
 */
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
  if (location.hash.startsWith('#code=')) location.reload() // a login link was opened in a tab that already shows the page
})

/** refused is the error message of a failed login by link. */
export const refused = signal('')

document.addEventListener('visibilitychange', () => {
  if (!document.hidden && isIn.peek()) void pollStatus()
})
