import assert from 'node:assert/strict'
import {test} from 'node:test'
import {comparison, isLate, roughly, scaleOf} from './figures'

const minutes = (n: number): number => n * 60_000

test('a duration has one unit', () => {
  assert.deepEqual([0, 420, 45_000, minutes(12.2), minutes(150)].map(roughly), ['0.1 s', '0.4 s', '45 s', '12 min', '2.5 h'])
})

test('the time so far stands beside the usual one', () => {
  assert.equal(comparison(minutes(12), minutes(19)), '19 min so far; it usually takes 12 min')
  assert.equal(comparison(minutes(12), 20_000), '20 s so far; it usually takes 12 min')
  assert.equal(comparison(minutes(12), -500), '1 s so far; it usually takes 12 min')
})

test('a run is late when it takes half as long again, and more than a moment', () => {
  assert.deepEqual([isLate(minutes(12), minutes(19)), isLate(minutes(12), minutes(14)), isLate(1000, 5000)], [true, false, false])
})

test('one very long run does not flatten the others', () => {
  assert.equal(scaleOf([10, 11, 12, 13, 9000], 11), 39)
  assert.equal(scaleOf([10, 11, 20], 11), 20)
  assert.equal(scaleOf([]), 1)
})
