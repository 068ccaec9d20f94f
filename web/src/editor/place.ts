// Where the cursor is in a YAML document. A text that is being typed is rarely valid, so this follows only indentation and brackets.

/** In a path, item stands for an item of a list. */
export const item = '-'

export interface Place {
  /** The keys from the top of the document down to the mapping or value at the cursor. */
  path: string[]
  /** 'key' means that a key or a list item may be typed at the cursor. */
  wants: 'key' | 'value'
  /** The part of the key or value that is already typed. */
  word: string
  /** The keys that the mapping has before the cursor. */
  given: string[]
}

interface Level {
  /** The column at which the level begins, or -1 inside brackets. */
  indent: number
  /** The current key. It is `item` in a list, and undefined while a mapping in braces has no key yet. */
  key: string | undefined
  given: string[]
}

const blockKey = /^(?:"([^"]*)"|'([^']*)'|([^\s'"#{[][^:#]*?))\s*:(?:\s+|$)/
const flowToken = /\s+|#.*|"(?:[^"\\]|\\.)*"?|'[^']*'?|[{}[\],]|:(?=\s|$)|(?:[^\s{}[\],:]|:(?=\S))+/g
const word = /^[\w./-]*$/

/** placeAfter locates the cursor, given the text before it. It returns undefined inside a comment, a quoted string or an expression. */
export function placeAfter(before: string): Place | undefined {
  const levels: Level[] = []
  const lines = before.split('\n')
  let textBelow = Infinity // lines that are indented more than this belong to a block of text
  let typed: string | undefined
  let wants: Place['wants'] = 'key'
  for (const [i, line] of lines.entries()) {
    const isLast = i === lines.length - 1
    let column = line.search(/\S|$/)
    let rest = line.slice(column)
    typed = undefined
    if (column > textBelow || rest.startsWith('#') || (!rest && !isLast)) continue
    textBelow = Infinity
    if (!inBrackets(levels)) {
      for (let dash; (dash = /^-(?:\s+|$)/.exec(rest)); column += dash[0].length, rest = rest.slice(dash[0].length)) {
        leave(levels, (level) => level.indent > column || (level.indent === column && level.key === item))
        levels.push({indent: column, key: item, given: []})
      }
      if (rest || isLast) leave(levels, (level) => level.indent > column || (level.indent === column && level.key === item))
      const key = blockKey.exec(rest)
      if (key || (isLast && word.test(rest))) {
        if (levels.at(-1)?.indent !== column) levels.push({indent: column, key: undefined, given: []})
        name(levels.at(-1)!, key ? (key[1] ?? key[2] ?? key[3]) : undefined)
      }
      wants = key ? 'value' : 'key'
      rest = rest.slice(key?.[0].length).replace(/^&\S+\s+/, '')
      if (/^[|>]/.test(rest)) textBelow = levels.at(-1)?.indent ?? 0
      if (!/^[{[]/.test(rest)) {
        if (word.test(rest) && !/[:-]$/.test(rest ? '' : line)) typed = rest
        continue
      }
    }
    typed = followBrackets(levels, rest)
    wants = levels.at(-1)?.key === undefined ? 'key' : 'value'
  }
  if (typed === undefined) return undefined
  return {path: levels.flatMap((level) => level.key ?? []), wants, word: typed, given: levels.at(-1)?.given ?? []}
}

const inBrackets = (levels: Level[]): boolean => levels.at(-1)?.indent === -1

function leave(levels: Level[], isOver: (level: Level) => boolean): void {
  while (levels.length > 0 && isOver(levels.at(-1)!)) levels.pop()
}

function name(level: Level, key: string | undefined): void {
  level.key = key
  if (key !== undefined) level.given.push(key)
}

/** followBrackets scans the rest of a line in flow style. It returns the last word, or undefined if no word can be completed there. */
function followBrackets(levels: Level[], rest: string): string | undefined {
  let scalar = ''
  let last = ''
  for (const [token] of rest.matchAll(flowToken)) {
    last = token
    if (token === '{' || token === '[') levels.push({indent: -1, key: token === '[' ? item : undefined, given: []})
    else if (!inBrackets(levels) || token.startsWith('#')) return undefined
    else if (token === '}' || token === ']') levels.pop()
    else if (token === ':') name(levels.at(-1)!, scalar.trim().replace(/^["']|["']$/g, ''))
    else if (token !== ',') {
      scalar += token
      continue
    } else if (levels.at(-1)!.key !== item) levels.at(-1)!.key = undefined
    scalar = ''
  }
  return inBrackets(levels) && !/^[:}\]]$/.test(last) && word.test(scalar.trimStart()) ? scalar.trimStart() : undefined
}
