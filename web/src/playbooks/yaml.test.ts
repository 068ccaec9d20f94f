import assert from 'node:assert/strict'
import {test} from 'node:test'
import {exactly, lines} from './yaml'

test('texts are quoted where readers of YAML could take them for something else', () => {
  for (const [value, want] of [
    ['node.role == "PRIMARY"', 'node.role == "PRIMARY"'],
    ['${params.ticks}', '${params.ticks}'],
    ['30s', '30s'],
    ['25%', '25%'],
    ['2.1.0', '2.1.0'],
    ['https://git.example/ops', 'https://git.example/ops'],
    ['7.10', '"7.10"'],
    ['012', '"012"'],
    ['4e12', '"4e12"'],
    ['2026-11-27', '"2026-11-27"'],
    ['No', '"No"'],
    ['', '""'],
    ['a: b', '"a: b"'],
    ['a #b', '"a #b"'],
    ['*', '"*"'],
    ['a ', '"a "'],
    [7.5, '7.5'],
    [true, 'true'],
    [null, 'null'],
    [[], '[]'],
    [{}, '{}'],
  ] as const) {
    assert.deepEqual(lines(value), [want])
  }
})

test('no character is hidden', () => {
  assert.deepEqual(lines('a\u202eb'), ['"a\\u202eb"'])
  assert.deepEqual(lines('a\u2028b'), ['"a\\u2028b"'])
  assert.deepEqual(lines('a\tb'), ['"a\\tb"'])
  assert.deepEqual(lines('a\u{e0001}b'), ['"a\\U000e0001b"'])
})

test('maps and lists are indented, and names come first', () => {
  const value = {stages: [{batch: [1, '25%'], name: 'work', steps: [{args: {script: 'a\nb\n', text: 'a\n\nb'}, name: 'x'}]}], params: {}}
  assert.deepEqual(lines(value), [
    'params: {}',
    'stages:',
    '  - name: work',
    '    batch:',
    '      - 1',
    '      - 25%',
    '    steps:',
    '      - name: x',
    '        args:',
    '          script: |',
    '            a',
    '            b',
    '          text: |-',
    '            a',
    '',
    '            b',
  ])
})

test('numbers are written as they were read', () => {
  assert.deepEqual(lines({a: exactly('a', 1, {source: '1.0'}), b: [exactly('0', 2 ** 53, {source: '9007199254740993'})]}), ['a: 1.0', 'b:', '  - 9007199254740993'])
})
