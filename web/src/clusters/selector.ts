import type {Labels} from '../api/types'

/** Term is one condition on a label. */
export interface Term {
  name: string
  value: string
  negated: boolean
}

/** termsOf parses a selector such as engine=redis,env!=staging, as the server does. It returns undefined if the selector is invalid. */
export function termsOf(selector: string): Term[] | undefined {
  const parts = selector.split(',').filter((part) => part.trim()).map((part) => /^\s*([^\s!=]+)\s*(!?)==?(.*)$/.exec(part))
  return parts.includes(null) ? undefined : parts.map((part) => ({name: part![1]!, negated: part![2] === '!', value: part![3]!.trim()}))
}

/** narrowed returns a selector with the given terms plus name=value. Earlier terms about that name are dropped. */
export function narrowed(terms: Term[], name: string, value: string): string {
  const others = terms.filter((term) => term.name !== name).map((term) => `${term.name}${term.negated ? '!' : ''}=${term.value}`)
  return [...others, `${name}=${value}`].join()
}

export function selectorText(selector: Labels): string {
  return Object.entries(selector)
    .map(([name, value]) => `${name}=${value}`)
    .join()
}

/** selects reports whether the labels match all terms. As on the server, a missing label counts as an empty string. */
export function selects(terms: Term[], labels: Labels = {}): boolean {
  return terms.every(({name, value, negated}) => ((Object.hasOwn(labels, name) ? labels[name] : '') === value) !== negated)
}

export const isPattern = (cluster: string): boolean => /[*?]/.test(cluster)

/** matches reports whether a name matches any of the patterns. In a pattern, * matches any characters and ? matches one character. */
export function matches(patterns: string[], name: string): boolean {
  return patterns.some((pattern) => {
    let [p, n, star, taken] = [0, 0, -1, 0]
    while (n < name.length) {
      if (pattern[p] === '*') [star, taken] = [p++, n]
      else if (pattern[p] === '?' || pattern[p] === name[n]) [p, n] = [p + 1, n + 1]
      else if (star >= 0) [p, n] = [star + 1, ++taken]
      else return false
    }
    while (pattern[p] === '*') p++
    return p === pattern.length
  })
}

/** scopeOf names the clusters that match the patterns and have the labels. */
export function scopeOf(patterns: string[], selector: Labels = {}): string {
  const labels = selectorText(selector)
  if (patterns.includes('*')) return labels ? 'clusters with ' + labels : 'all clusters'
  return patterns.join(', ') + (labels && ' with ' + labels)
}
