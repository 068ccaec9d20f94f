import type {Labels} from '../api/types'

/** Term is one condition on a label. */
export interface Term {
  name: string
  value: string
  negated: boolean
}

/** termsOf reads a selector as the server does, such as engine=redis,env!=staging. It is undefined if a part is no term. */
export function termsOf(selector: string): Term[] | undefined {
  const parts = selector.split(',').filter((part) => part.trim()).map((part) => /^\s*([^\s!=]+)\s*(!?)==?(.*)$/.exec(part))
  return parts.includes(null) ? undefined : parts.map((part) => ({name: part![1]!, negated: part![2] === '!', value: part![3]!.trim()}))
}

/** narrowed is a selector of these terms, and of one more label. */
export function narrowed(terms: Term[], name: string, value: string): string {
  const others = terms.filter((term) => term.name !== name).map((term) => `${term.name}${term.negated ? '!' : ''}=${term.value}`)
  return [...others, `${name}=${value}`].join()
}

export function selectorText(selector: Labels): string {
  return Object.entries(selector)
    .map(([name, value]) => `${name}=${value}`)
    .join()
}

/** selects tells whether all terms hold for the labels. As on the server, a missing label is an empty text. */
export function selects(terms: Term[], labels: Labels = {}): boolean {
  return terms.every(({name, value, negated}) => ((Object.hasOwn(labels, name) ? labels[name] : '') === value) !== negated)
}

export const isPattern = (cluster: string): boolean => /[*?]/.test(cluster)

/** scopeOf names the clusters that match the patterns and have the labels. */
export function scopeOf(patterns: string[], selector: Labels = {}): string {
  const labels = selectorText(selector)
  if (patterns.includes('*')) return labels ? 'clusters with ' + labels : 'all clusters'
  return patterns.join(', ') + (labels && ' with ' + labels)
}
