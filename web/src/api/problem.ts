import type {Explanation, Failure, Finding} from './types'

/** Explained is anything that has a message. The server adds the explanation to errors, warnings and waits. */
export interface Explained {
  message?: string | undefined
  explanation?: Explanation | undefined
}

export const headlineOf = (of: Explained | undefined): string => of?.explanation?.headline ?? of?.message ?? ''

/** tooltipOf returns the headline, the cause and the advice as lines of plain text. */
export const tooltipOf = (of: Explained | undefined): string =>
  [headlineOf(of), ...(of?.explanation?.cause ?? []), of?.explanation?.advice].filter(Boolean).join('\n')

/** Problem is a failed API request. Its status is 0 if there was no response. */
export class Problem extends Error {
  constructor(
    readonly status: number,
    readonly code: string,
    message: string,
    readonly details: Finding[] = [],
    readonly explanation?: Explanation,
  ) {
    super(message)
  }

  /** isTransient is true if a retry may succeed soon: there is no leader, a replica is busy, or the network is down. */
  get isTransient(): boolean {
    return this.status === 0 || this.status === 503
  }
}

export async function problemOf(answer: Response): Promise<Problem> {
  try {
    const body: Partial<Failure> = await answer.json()
    const {headline, cause, advice} = body.explanation ?? {}
    const message = headline && !cause && !advice ? headline : body.detail // only the detail has API paths, such as query.since
    return new Problem(answer.status, body.code ?? '', message ?? answer.statusText, body.problems ?? [], body.explanation)
  } catch {
    if ([502, 503, 504].includes(answer.status)) return problemFrom(answer) // a proxy could not reach any replica
    return new Problem(answer.status, '', `the server answered ${answer.status} ${answer.statusText}`)
  }
}

/** problemFrom converts any error that a request throws into a Problem. */
export function problemFrom(error: unknown): Problem {
  if (error instanceof Problem) return error
  const late = error instanceof DOMException && error.name === 'TimeoutError'
  return new Problem(0, late ? 'timeout' : 'unreachable', late ? 'the server did not answer in time' : 'the server cannot be reached')
}
