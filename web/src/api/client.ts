import {signal} from '@preact/signals'
import {utc} from '../data/clock'
import {restamp} from '../data/stamp'
import {problemFrom, problemOf} from './problem'

export * from './problem'

export const readTimeout = 10_000
export const writeTimeout = 35_000 // more than a replica takes

/** loggedOut is true once an answer said that the browser has no valid login. */
export const loggedOut = signal(false)

export type Query = Record<string, string | number | undefined>

export function pathWith(path: string, query: Query = {}): string {
  const given = Object.entries(query).filter(([, value]) => value !== undefined && value !== '')
  const text = new URLSearchParams(given.map(([name, value]) => [name, String(value)])).toString()
  return text ? `${path}?${text}` : path
}

/** call makes one request. A body that is a text is YAML; any other is sent as JSON. */
export async function call<T>(method: string, path: string, timeout: number, body?: unknown, headers: Record<string, string> = {}, stop?: AbortSignal): Promise<T> {
  const isText = typeof body === 'string'
  let answer: Response
  try {
    answer = await fetch(path, {
      method,
      headers: body === undefined ? headers : {...headers, 'Content-Type': isText ? 'application/yaml' : 'application/json'},
      body: body === undefined ? null : isText ? body : JSON.stringify(body),
      signal: AbortSignal.any([AbortSignal.timeout(timeout), ...(stop ? [stop] : [])]),
      cache: 'no-cache',
    })
  } catch (error) {
    throw problemFrom(error)
  }
  if (!answer.ok) {
    const problem = await problemOf(answer)
    problem.message = restamp({detail: problem.message, explanation: problem.explanation}, utc.peek()).detail
    if (problem.code === 'unauthenticated') loggedOut.value = true
    throw problem
  }
  try {
    return answer.status === 204 ? (undefined as T) : restamp(await answer.json(), utc.peek())
  } catch (error) {
    throw problemFrom(error)
  }
}

/** read gets something of the API; path is below /api/v1. */
export function read<T>(path: string, query?: Query): Promise<T> {
  return call<T>('GET', pathWith('/api/v1' + path, query), readTimeout)
}

/** ask posts what changes nothing, such as the request for a plan. */
export function ask<T>(path: string, body: unknown): Promise<T> {
  return call<T>('POST', '/api/v1' + path, writeTimeout, body)
}

/** logIn has the browser logged in with a token, or with the code of a link, which stands for one. */
export function logIn(by: {token: string} | {code: string}): Promise<void> {
  return call<void>('POST', '/login/token', readTimeout, by)
}

export function logOut(): Promise<void> {
  return call<void>('DELETE', '/login/token', readTimeout)
}

export interface LoginState {
  logged_in: boolean
  provider: boolean
}

export function loginState(): Promise<LoginState> {
  return call<LoginState>('GET', '/login/state', readTimeout)
}
