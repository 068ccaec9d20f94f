import assert from 'node:assert/strict'
import {test} from 'node:test'
import {Log, matchesIn, patternOf, plain} from './log'

const textOf = (log: Log): string => log.blocks.flatMap((block) => block.pieces.map((piece) => piece.text)).join('')

test('blocks end with a line, however the text arrives', () => {
  const text = Array.from({length: 1000}, (_, i) => `Line ${i} (of many)\n`).join('')
  const log = new Log()
  for (let i = 0; i < text.length; i += 7) log.append('stdout', text.slice(i, i + 7))
  assert.equal(textOf(log), text)
  assert.deepEqual(log.blocks.map((block) => block.lines), [200, 200, 200, 200, 200])
  const pattern = patternOf('0 (OF')
  assert.equal(log.blocks.reduce((sum, block) => sum + matchesIn(block, pattern), 0), 100)
})

test('only the end of a long output stays', () => {
  for (const chunk of ['y\n'.repeat(16_000), 'x'.repeat(32_000)]) {
    const log = new Log()
    for (let i = 0; i < 400; i++) log.append('stdout', chunk)
    log.line('remark', 'last')
    assert.ok(log.cut && log.blocks.length < 600 && textOf(log).endsWith('\nlast\n'))
  }
})

test('colours are dropped, and a progress bar has its last state', () => {
  assert.equal(plain('\x1b[1;31mred\x1b[0m\tx\r\n10%\r20%\r\n30%\r'), 'red\tx\n20%\n30%')
})

test('of a link only its text stays, and no other code shows', () => {
  assert.equal(plain('see \x1b]8;;https://a.example/x\x1b\\the guide\x1b]8;;\x1b\\, \x1b]8;id=1;file:///x\x07x\x1b]8;;\x07'), 'see the guide, x')
  assert.equal(plain('\x1b]0;title\x07\x1b(B\x1b7a\x1b8\x1b[?25l\x1bP1$r\x1b\\b\x1b]8;;never ended\nc\x1b[3'), 'ab\nc')
})
