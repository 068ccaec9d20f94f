import assert from 'node:assert/strict'
import {test} from 'node:test'
import {joined, placeAt} from './history'

interface Row {
  at: number
  state?: string
}

const rows = (from: number, to: number): Row[] => Array.from({length: from - to + 1}, (_, i) => ({at: from - i}))
const place = ({at}: Row): string => placeAt(new Date(at).toISOString(), '')
const ats = (joint: Row[] | undefined): number[] | undefined => joint?.map(({at}) => at)

test('new rows come before those that were read earlier, once each', () => {
  assert.deepEqual(ats(joined({items: rows(12, 8), next_cursor: 'more'}, rows(10, 1), place)), ats(rows(12, 1)))
})

test('where so many have come that rows may be missing, nothing is joined', () => {
  assert.equal(joined({items: rows(20, 16), next_cursor: 'more'}, rows(10, 1), place), undefined)
})

test('a row that has changed is as it was read last, and one that no longer fits is gone', () => {
  const page = {items: [{at: 10, state: 'DONE'}, {at: 8}], next_cursor: 'more'}
  assert.deepEqual(joined(page, [{at: 10, state: 'RUNNING'}, ...rows(9, 7)], place), [{at: 10, state: 'DONE'}, {at: 8}, {at: 7}])
})

test('a page that is the whole list is all that there is', () => {
  assert.deepEqual(ats(joined({items: rows(3, 2), next_cursor: ''}, rows(3, 1), place)), [3, 2])
})

test('an empty page with more after it keeps the older rows', () => {
  assert.deepEqual(ats(joined({items: [], next_cursor: 'more'}, rows(3, 1), place)), [3, 2, 1])
})

test('times are in their order however many digits they have', () => {
  assert.ok(placeAt('2026-12-21T16:56:00.012Z', 'a') > placeAt('2026-12-21T16:56:00.01Z', 'b'))
})
