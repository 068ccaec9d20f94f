import assert from 'node:assert/strict'
import {test} from 'node:test'
import {changedWords, difference} from './difference'

test('both texts are in their difference, which keeps as much as it can', () => {
  for (const [before, after, kept] of [
    ['', '', 0],
    ['abc', 'abc', 3],
    ['', 'a', 0],
    ['a', '', 0],
    ['abcd', 'axcyd', 3],
    ['aa', 'aaa', 2],
    ['abcabba', 'cbabac', 4],
  ] as const) {
    const found = difference([...before], [...after])
    const without = (sign: string): string =>
      found
        .filter((line) => line.sign !== sign)
        .map((line) => line.text)
        .join('')
    assert.equal(without('+'), before)
    assert.equal(without('-'), after)
    assert.equal(found.filter(({sign}) => sign === ' ').length, kept)
  }
})

test('long texts that have nothing in common are replaced', () => {
  const all = (text: string): string[] => Array.from({length: 5000}, (_, i) => text + i)
  const found = difference(all('a'), all('b'))
  assert.equal(found.length, 10_000)
  assert.equal(found[0]!.sign + found[5000]!.sign, '-+')
})

test('only the changed word of a line is marked, and nothing in an unrelated line', () => {
  const marked = [...changedWords(difference(['a', 'settle: 1s', 'one'], ['a', 'settle: 2s', 'other']))]
  assert.deepEqual(marked.map(([line, words]) => [line, words.filter(({sign}) => sign !== ' ').map(({text}) => text)]), [[1, ['1s']], [3, ['2s']]])
})
