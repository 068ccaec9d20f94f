export interface Line {
  sign: ' ' | '+' | '-'
  text: string
}

/** Limits the cost of a diff. If it would compare more pairs of lines than this, the whole changed section counts as replaced. */
const maxPairs = 4_000_000

const signed = (sign: Line['sign'], texts: string[]): Line[] => texts.map((text) => ({sign, text}))

/** difference returns a line diff of two texts, including the unchanged lines. */
export function difference(before: string[], after: string[]): Line[] {
  let start = 0
  while (start < before.length && start < after.length && before[start] === after[start]) start++
  let end = 0
  while (end < before.length - start && end < after.length - start && before.at(-1 - end) === after.at(-1 - end)) end++
  return [
    ...signed(' ', before.slice(0, start)),
    ...middle(before.slice(start, before.length - end), after.slice(start, after.length - end)),
    ...signed(' ', before.slice(before.length - end)),
  ]
}

/** middle finds the longest common subsequence. */
function middle(before: string[], after: string[]): Line[] {
  const width = after.length + 1
  if (before.length * after.length > maxPairs) return [...signed('-', before), ...signed('+', after)]
  const common = new Uint32Array((before.length + 1) * width) // for each i and j, the length of the subsequence from there on
  for (let i = before.length - 1; i >= 0; i--) {
    for (let j = after.length - 1; j >= 0; j--) {
      common[i * width + j] = before[i] === after[j] ? common[(i + 1) * width + j + 1]! + 1 : Math.max(common[(i + 1) * width + j]!, common[i * width + j + 1]!)
    }
  }
  const found: Line[] = []
  let [i, j] = [0, 0]
  while (i < before.length && j < after.length) {
    if (before[i] === after[j]) {
      found.push({sign: ' ', text: before[i++]!})
      j++
    } else if (common[(i + 1) * width + j]! >= common[i * width + j + 1]!) found.push({sign: '-', text: before[i++]!})
    else found.push({sign: '+', text: after[j++]!})
  }
  return [...found, ...signed('-', before.slice(i)), ...signed('+', after.slice(j))]
}

/**
 * changedWords compares each removed line with the added line in the same place of its block.
 * It maps the index of each such line to its words, whose sign says whether they have changed. Unrelated lines are left out.
 */
export function changedWords(all: Line[]): Map<number, Line[]> {
  const wordsOf = (line: Line): string[] => line.text.match(/[\p{L}\p{N}_]+|\s+|./gu) ?? []
  const found = new Map<number, Line[]>()
  let removed: number[] = []
  all.forEach((line, i) => {
    if (line.sign === ' ' || (line.sign === '-' && all[i - 1]?.sign === '+')) removed = []
    if (line.sign === '-') removed.push(i)
    const old = line.sign === '+' ? removed.shift() : undefined
    if (old === undefined || line.text.length + all[old]!.text.length > maxMarked) return
    const words = difference(wordsOf(all[old]!), wordsOf(line))
    if (!words.some(({sign, text}) => sign === ' ' && /\w/.test(text))) return
    found.set(old, words.filter(({sign}) => sign !== '+')).set(i, words.filter(({sign}) => sign !== '-'))
  })
  return found
}

/** Longer pairs of lines are not compared word by word. */
const maxMarked = 1000
