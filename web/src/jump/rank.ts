/** wordsOf splits what was typed. A slash separates too, as in shop/node-1. */
export const wordsOf = (text: string): string[] => text.toLowerCase().split(/[\s/]+/).filter(Boolean).slice(0, 8)

/** Ranks of a name, the best first. */
export const [equal, begins, contains, elsewhere] = [0, 1, 2, 3]

/** rankOf rates how well the words match a name. Each word must occur in name or in rest. Otherwise the result is undefined. */
export function rankOf(words: string[], name: string, rest = ''): number | undefined {
  const lower = name.toLowerCase()
  const all = lower + ' ' + rest.toLowerCase()
  if (!words.every((word) => all.includes(word))) return undefined
  if (words.includes(lower) || words.join(' ') === lower) return equal
  if (words.some((word) => lower.startsWith(word))) return begins
  return words.some((word) => lower.includes(word)) ? contains : elsewhere
}

/**
 * rankOfCommand ranks a command above all names if the search begins with its verb.
 * For example, "start rolling" finds the command "Start rolling-restart" before the playbook itself.
 */
export function rankOfCommand(words: string[], name: string): number | undefined {
  const rank = rankOf(words, name.replace(/^Go to /, ''), 'go to')
  return rank !== undefined && words.length > 1 && name.toLowerCase().startsWith(words[0]!) ? rank - elsewhere - 1 : rank
}

/** best returns the matching items, best first. Items of equal rank keep their order. */
export function best<T>(items: T[], rank: (item: T) => number | undefined, most: number): {item: T; rank: number}[] {
  return items
    .flatMap((item) => {
      const found = rank(item)
      return found === undefined ? [] : [{item, rank: found}]
    })
    .sort((a, b) => a.rank - b.rank)
    .slice(0, most)
}
