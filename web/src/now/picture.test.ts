import assert from 'node:assert/strict'
import {test} from 'node:test'
import {mostSevere, sorted, tilesOf} from './picture'

const run = (id, state, more = {}) => ({id, state, cluster: 'a', counts: {}, created_ts: '2026-01-01T00:00:00Z', ...more})
const ids = (runs) => runs.map((one) => one.id).join(' ')

test('runs are divided by what they do, and queued ones stand in their order', () => {
  const {person, failed, running, waiting, queued} = sorted(
    [
      run('retried', 'PENDING', {queued_ts: '2026-01-02T00:00:00Z'}),
      run('waits', 'PENDING'),
      run('campaign', 'RUNNING', {campaign: {}}),
      run('child', 'RUNNING', {parent: {run_id: 'campaign'}}),
      run('orphan', 'RUNNING', {parent: {run_id: 'hidden'}}),
      run('paused', 'PAUSED', {needs_person: true}),
      run('window', 'RUNNING', {activity: 'WAITING'}),
      run('doomed', 'RUNNING', {activity: 'FAILING'}),
    ],
    [run('unknown', 'FAILED', {needs_person: true}), run('failed', 'FAILED', {end_ts: '2026-01-03'}), run('old', 'FAILED', {end_ts: '2026-01-01'}), run('paused', 'FAILED', {needs_person: true})],
    Date.parse('2026-01-02'),
  )
  assert.deepEqual([person, failed, running, waiting, queued].map(ids), ['paused unknown', 'doomed failed', 'campaign orphan', 'window', 'waits retried'])
})

test('a node counts as held only between the grant and the release', () => {
  const hold = (state, activity) => run(state, 'RUNNING', {hold: {state}, activity})
  const {held, running} = sorted([hold('WAITING'), hold('GRANTED', 'HOLDING'), hold('RELEASED')], [], 0)
  assert.deepEqual([held, running].map(ids), ['GRANTED', 'RELEASED WAITING'])
})

test('tiles come by urgency, with the freezes that hold there', () => {
  const found = (cluster_id, severity) => ({cluster_id, condition: {findings: [{severity, rank: severity === 'error' ? 'redundancy' : 'restart'}]}})
  const clusters = [{cluster_id: 'shop-0'}, {cluster_id: 'shop-1', freezes: [{name: 'sale'}]}, {cluster_id: 'a'}, found('n', 'note'), found('y', 'warning'), found('z', 'error')]
  const tiles = tilesOf(clusters, [run('1', 'PENDING'), run('2', 'RUNNING')])
  assert.deepEqual(tiles.map((tile) => [tile.cluster.cluster_id, tile.freezes.length, ids(tile.runs)]), [['z', 0, ''], ['y', 0, ''], ['a', 0, '2 1'], ['shop-1', 1, ''], ['shop-0', 0, ''], ['n', 0, '']])
})

test('an error comes before a warning of any rank, unless that warning means an outage', () => {
  const cluster = (cluster_id, ...findings) => ({cluster_id, condition: {findings: findings.map(([severity, rank]) => ({severity, rank}))}})
  const [lagging, unseen] = [['warning', 'redundancy'], ['error', 'visibility']]
  const tiles = tilesOf([cluster('a', lagging), cluster('b', lagging, unseen), cluster('c', ['error', 'redundancy']), cluster('d', ['warning', 'writes'])], [])
  assert.deepEqual(tiles.map((tile) => tile.cluster.cluster_id + ' ' + tile.worst.severity), ['d warning', 'c error', 'b error', 'a warning'])
})

test('routine work does not hide an earlier outage', () => {
  const lines = [{id: 'run'}, {id: 'failover', severity: 'warning'}, {id: 'other run'}, {id: 'outage', severity: 'error'}]
  assert.equal(ids(mostSevere(lines, 3)), 'run failover outage')
})
