import assert from 'node:assert/strict'
import {test} from 'node:test'
import {best, rankOf, rankOfCommand, wordsOf} from './rank'

test('a whole name comes before its beginning, a part of it, and a description', () => {
  const items = [['cache', 'for the shop'], ['workshop'], ['other'], ['shop-1'], ['Shop']]
  assert.deepEqual(best(items, ([name, rest]) => rankOf(wordsOf(' SHOP'), name, rest), 9).map(({item}) => item[0]), ['Shop', 'shop-1', 'workshop', 'cache'])
})

test('every word has to fit', () => {
  assert.equal(rankOf(wordsOf('shop/node-1'), 'node-1', 'shop'), 0)
  assert.equal(rankOf(wordsOf('shop/node-1'), 'node-1', 'cache'), undefined)
})

test('a command comes first if its verb was typed', () => {
  const words = wordsOf('start rolling')
  assert.ok(rankOfCommand(words, 'Start rolling-restart…') < rankOf(words, 'rolling-restart'))
})
