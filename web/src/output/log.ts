// Output is stored in blocks to keep rendering fast. Only the last block changes, and the browser lays out only the visible blocks.

import {withoutCodes} from '../data/terminal'

/** Kind says where text comes from. A command prints stdout and stderr, and the page adds headings and remarks. */
export type Kind = 'stdout' | 'stderr' | 'heading' | 'remark'

export interface Piece {
  kind: Kind
  text: string
}

/** Block is an immutable group of lines. */
export interface Block {
  id: number
  pieces: Piece[]
  lines: number
  size: number
}

const blockLines = 200
const blockSize = 32_000
const maxLines = 100_000
const maxSize = 11_000_000

export class Log {
  blocks: Block[] = []
  /** The beginning was dropped, as there are too many lines. */
  cut = false
  private lines = 0
  private size = 0
  private nextID = 0

  append(kind: Kind, text: string): void {
    while (text) {
      let last = this.blocks.at(-1)
      if (!last || isFull(last)) this.blocks.push((last = {id: this.nextID++, pieces: [], lines: 0, size: 0}))
      let end = 0
      let lines = 0
      while (end < text.length && last.lines + lines < blockLines && (end === 0 || last.size + end < blockSize)) {
        end = text.indexOf('\n', end) + 1 || text.length
        if (text[end - 1] === '\n') lines++
      }
      const before = last.pieces.at(-1)
      const pieces = before?.kind === kind ? last.pieces.with(-1, {kind, text: before.text + text.slice(0, end)}) : [...last.pieces, {kind, text: text.slice(0, end)}]
      this.blocks[this.blocks.length - 1] = {id: last.id, pieces, lines: last.lines + lines, size: last.size + end}
      this.lines += lines
      this.size += end
      text = text.slice(end)
    }
    while (this.lines > maxLines || this.size > maxSize) {
      const first = this.blocks.shift()!
      this.lines -= first.lines
      this.size -= first.size
      this.cut = true
    }
  }

  /** endLine appends a line break if the last line has none. */
  endLine(): void {
    const last = this.blocks.at(-1)?.pieces.at(-1)
    if (last && !last.text.endsWith('\n')) this.append(last.kind, '\n')
  }

  /** line appends the text on a separate line. */
  line(kind: Kind, text: string): void {
    this.endLine()
    this.append(kind, text + '\n')
  }
}

/** isFull reports whether to start a new block. Blocks end at a line break, unless the line is very long. */
function isFull({pieces, lines, size}: Block): boolean {
  return size >= 2 * blockSize || ((lines >= blockLines || size >= blockSize) && pieces.at(-1)!.text.endsWith('\n'))
}

/** plain strips control characters. If carriage returns overwrite a line, as in a progress bar, it keeps the last version. */
export function plain(text: string): string {
  text = withoutCodes(text)
  if (!text.includes('\r')) return text
  return text.split('\n').map((line) => line.split('\r').findLast(Boolean) ?? '').join('\n')
}

const shown = new WeakMap<Block, Piece[]>()

/** piecesOf returns the pieces of a block without control characters. The result is cached. */
export function piecesOf(block: Block): Piece[] {
  if (!shown.has(block)) shown.set(block, block.pieces.map(({kind, text}) => ({kind, text: plain(text)})))
  return shown.get(block)!
}

/** patternOf returns a case-insensitive pattern for a literal text. String.split with this pattern puts the matches at odd indexes. */
export function patternOf(text: string): RegExp | undefined {
  return text ? new RegExp('(' + text.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&') + ')', 'gi') : undefined
}

const counted = new WeakMap<Block, [RegExp, number]>()

/** matchesIn counts the matches in a block. */
export function matchesIn(block: Block, pattern: RegExp | undefined): number {
  if (!pattern) return 0
  if (counted.get(block)?.[0] !== pattern) counted.set(block, [pattern, piecesOf(block).reduce((sum, {text}) => sum + (text.match(pattern)?.length ?? 0), 0)])
  return counted.get(block)![1]
}
