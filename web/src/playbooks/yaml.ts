// Matches strings that every YAML parser reads correctly without quotes: words, durations, percentages and versions.
const plain = /^(?:[A-Za-z/$][^\p{C}\p{Zl}\p{Zp}]*|(?:\d+(?:ms|s|m|h))+|\d+%|\d+\.\d+\.\d+[\w.-]*)$/u
const special = /^(?:true|false|yes|no|on|off|null|y|n)$|: |:$| #| $/i
/** Matches invisible characters and line separators. */
const unseen = /[\p{C}\p{Zl}\p{Zp}]/gu

/** These keys identify an object, so they come first. Other keys follow in alphabetical order. */
const leading = ['apiVersion', 'kind', 'metadata', 'name', 'version', 'description', 'type', 'action', 'playbook', 'cluster', 'clusters', 'cron', 'at', 'time_zone', 'from', 'to']

/** Exact is a number that JavaScript would write differently, such as 1.0 or 9007199254740993. */
class Exact {
  constructor(private source: string) {}

  toString(): string {
    return this.source
  }
}

/** exactly is a reviver for JSON.parse. It preserves the spelling of numbers, so that lines() writes them unchanged. */
export function exactly(_: string, value: unknown, context?: {source?: string}): unknown {
  return typeof value === 'number' && context?.source && context.source !== String(value) ? new Exact(context.source) : value
}

const isScalar = (value: unknown): boolean => typeof value !== 'object' || value === null || value instanceof Exact

/** scalar formats a string, number, boolean or null. It escapes invisible characters, so that they cannot disguise a value. */
function scalar(value: unknown): string {
  if (typeof value !== 'string' || (plain.test(value) && !special.test(value))) return String(value)
  return JSON.stringify(value).replace(unseen, escaped)
}

function escaped(char: string): string {
  const code = char.codePointAt(0)!.toString(16)
  return code.length > 4 ? '\\U' + code.padStart(8, '0') : '\\u' + code.padStart(4, '0')
}

/** isBlock reports whether a value is a multi-line string that can be written as a YAML literal block. */
function isBlock(value: unknown): value is string {
  return typeof value === 'string' && value.trimEnd().includes('\n') && !/^\s|\n\n$|[ \t]$/.test(value) && value.replaceAll('\n', '').search(unseen) < 0
}

const isEmpty = (value: object): boolean => Object.keys(value).length === 0

/** lines formats a JSON value as lines of YAML. */
export function lines(value: unknown): string[] {
  if (isScalar(value)) return [scalar(value)]
  if (isEmpty(value as object)) return [Array.isArray(value) ? '[]' : '{}']
  if (Array.isArray(value)) {
    return value.flatMap((item) => {
      if (isBlock(item)) return after('-', item)
      const [first, ...rest] = lines(item)
      return ['- ' + first, ...rest.map(indented)]
    })
  }
  const place = (name: string): number => (leading.indexOf(name) + leading.length + 1) % (leading.length + 1)
  return Object.keys(value as object)
    .sort((a, b) => place(a) - place(b) || (a < b ? -1 : 1))
    .flatMap((name) => after(scalar(name) + ':', (value as Record<string, unknown>)[name]))
}

/** after formats a value after its key or list dash. */
function after(name: string, value: unknown): string[] {
  if (isBlock(value)) return [`${name} |${value.endsWith('\n') ? '' : '-'}`, ...value.replace(/\n$/, '').split('\n').map(indented)]
  const written = lines(value)
  if (isScalar(value) || isEmpty(value as object)) return [`${name} ${written[0]}`]
  return [name, ...written.map(indented)]
}

function indented(line: string): string {
  return line && '  ' + line
}
