import assert from 'node:assert/strict'
import {test} from 'node:test'
import {countsOf, participleOf, progressOf, roughly, timeLeft} from './figures'

const at = (seconds: number): string => new Date(seconds * 1000).toISOString()
const stage = {name: 'restart', pass: 'main', state: 'RUNNING', batch: 29, batches: 40, total: 40, counts: {DONE: 29, PENDING: 11}, start_ts: at(100)}

test('time in which a stage stood still does not count for its estimate', () => {
  const paused = {...stage, held_ms: 600_000, held_since: at(100 + 600 + 29 * 3.2)}
  const time = timeLeft({state: 'PAUSED', update_ts: at(5000)}, paused)
  assert.equal(progressOf(paused.counts, 'restarted', time).join(', '), '29 of 40 restarted, 11 left, about 35 s')
})

test('there is no estimate before a batch has ended', () => {
  assert.equal(timeLeft({update_ts: at(200)}, {...stage, batch: 1, groups: [{state: 'OPEN'}]}), undefined)
})

test('an estimate is rounded', () => {
  assert.deepEqual([1, 58, 700, 1700, 3590, 5500, 40_000].map((s) => roughly(s * 1000)), ['5 s', '1 min', '12 min', '30 min', '1 h', '1 h 30 min', '11 h'])
})

test('nodes are called after what was done to all of them', () => {
  const named = (name: string, ...steps: object[]): string => participleOf({name, pass: 'main'}, {name, steps})
  assert.equal(named('restart-replicas'), 'restarted')
  assert.equal(named('others', {name: 'drain'}, {name: 'restart'}, {name: 'upgrade_package'}), 'upgraded')
  assert.equal(named('check-restart', {name: 'restart', when: 'node.id == "a"'}), 'done')
  assert.equal(participleOf({name: 'upgrade', pass: 'rollback'}, undefined), 'rolled back')
})

test('a pick counts only the nodes that it needs', () => {
  assert.deepEqual(countsOf({state: 'PAUSED'}, {...stage, counts: {RUNNING: 1, PENDING: 39}}, {pick: 2}), {PAUSED: 1, PENDING: 1})
})
