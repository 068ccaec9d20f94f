import assert from 'node:assert/strict'
import {test} from 'node:test'
import {countsOf, participleOf, progressOf, roughly, timeLeft} from './figures'

const at = (seconds: number): string => new Date(seconds * 1000).toISOString()
const stage = {name: 'restart', pass: 'main', state: 'RUNNING', batch: 29, batches: 40, total: 40, counts: {DONE: 29, PENDING: 11}, start_ts: at(100)}

test('time in which a stage stood still does not count for its estimate', () => {
  const paused = {...stage, held_ms: 600_000, held_since: at(100 + 600 + 29 * 3.2)}
  const time = timeLeft({state: 'PAUSED', update_ts: at(5000)}, paused, 40, 9e9)
  assert.equal(progressOf(paused.counts, 'restarted', time).join(', '), '29 of 40 restarted, 11 left, about 35 s')
})

test('there is no estimate before a batch has ended', () => {
  assert.equal(timeLeft({update_ts: at(200)}, {...stage, batch: 1, groups: [{state: 'OPEN'}]}, 40, 200_000), undefined)
})

test('there is no estimate for a run that waits, fails or hangs', () => {
  const left = (run: object, seconds: number): number | undefined => timeLeft({update_ts: at(200), ...run}, {...stage, groups: [{state: 'OPEN'}]}, 40, seconds * 1000)
  assert.ok(left({}, 203))
  assert.equal(left({}, 260), undefined)
  assert.equal(left({update_ts: at(259), waiting: {for: 'gate', since: at(200)}}, 260), undefined)
  assert.equal(left({activity: 'WAITING', waiting: {for: 'window', since: at(200)}}, 203), undefined)
  assert.equal(left({activity: 'FAILING', outcome: 'FAILED'}, 203), undefined)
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

test('nothing runs in a pause', () => {
  assert.deepEqual(countsOf({state: 'PAUSED', progress: {counts: {RUNNING: 1, PENDING: 1}}}), {PAUSED: 1, PENDING: 1})
})
