import {signal} from '@preact/signals'
import {utc} from '../data/clock'
import {restamp} from '../data/stamp'
import {problemFrom, problemOf} from './problem'

export * from './problem'

export const readTimeout = 10_000
export const writeTimeout = 35_000 // longer than a replica may take to respond

/** loggedOut becomes true when the server rejects a request as unauthenticated. */
export const loggedOut = signal(false)

export type Query = Record<string, string | number | undefined>

/** pathWith adds the parameters that have a value. A list repeats its parameter. */
export function pathWith(path: string, query: Record<string, Query[string] | string[]> = {}): string {
  const given = Object.entries(query).filter(([, value]) => value !== undefined && value !== '')
  const text = new URLSearchParams(given.flatMap(([name, value]) => [value].flat().map((one) => [name, String(one)]))).toString()
  return text ? `${path}?${text}` : path
}

/** call sends one request. It sends a string body as YAML, and any other body as JSON. */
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

/** read sends a GET request. The path is relative to /api/v1. */
export function read<T>(path: string, query?: Query): Promise<T> {
  return call<T>('GET', pathWith('/api/v1' + path, query), readTimeout)
}

/** ask sends a POST request that has no side effects, such as a request for a plan. */
export function ask<T>(path: string, body: unknown): Promise<T> {
  return call<T>('POST', '/api/v1' + path, writeTimeout, body)
}

/** logIn logs the browser in with a token, or with the one-time code of a login link. */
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
