import assert from 'node:assert/strict'
import {test} from 'node:test'
import {besideStatus, findingsOf, harmOf, remarksOf, verdictOf, worstNodes} from './condition'

const finding = (severity, code, more = {}) => ({severity, code, summary: code, ...more})

test('only the condition decides whether a cluster is green', () => {
  const verdict = (condition, more = {}) => verdictOf({nodes: 3, condition, ...more}).join(' ')
  const held = {held: {holds: [{state: 'GRANTED'}, {state: 'RELEASED'}]}}
  assert.equal(verdict({findings: [finding('note', 'n')]}), 'HEALTHY all healthy')
  assert.equal(verdict({findings: [finding('error', 'a'), finding('error', 'a'), finding('warning', 'b'), finding('note', 'n')]}), 'ERROR a (+1)')
  assert.equal(verdict({findings: [finding('warning', 'b')]}, held), 'WARNING b')
  assert.equal(verdict({excused: ['x']}, {unhealthy: 1}), 'WAITING 1 not healthy for now')
  assert.equal(verdict({excused: ['x']}, held), 'HELD 1 held')
  assert.equal(verdict(undefined), 'UNKNOWN unknown')
})

test('a cluster without problems says what is unknown', () => {
  assert.equal(remarksOf({findings: [finding('note', 'n')], unchecked: 2, writes_unknown: true}), '1 note, settings not checked, writes unknown')
})

test('a node never gets the cause of another node', () => {
  const findings = [finding('error', 'a', {nodes: ['x']}), finding('error', 'a', {nodes: ['x', 'y'], more_nodes: 5})]
  const brief = finding('error', 'a')
  assert.deepEqual(findingsOf({node_id: 'x', findings: [brief, brief]}, {findings}), findings)
  assert.deepEqual(findingsOf({node_id: 'z', findings: [brief]}, {findings}), [brief])
  assert.deepEqual(worstNodes({findings}), [['x', 'y'], 7])
})

test('a finding is folded only under a cause that is shown with it', () => {
  const down = finding('error', 'server_down', {id: 'down', rank: 'writes'})
  const outage = finding('error', 'writes_down', {id: 'outage', explained_by: 'down'})
  assert.deepEqual(verdictOf({nodes: 3, condition: {findings: [down, outage]}}), ['ERROR', 'server_down'])
  assert.deepEqual(besideStatus({status: 'UNAVAILABLE', findings: [down, outage]}), [outage])
  assert.deepEqual(besideStatus({status: 'UNREACHABLE', findings: [down, outage]}), [down])
})

test('among errors, a lost copy is worse than a silent agent, and any error makes the verdict red', () => {
  assert.ok(harmOf([finding('error', 'a', {rank: 'redundancy'})]) < harmOf([finding('error', 'b', {rank: 'visibility'})]))
  assert.deepEqual(verdictOf({nodes: 3, condition: {findings: [finding('warning', 'a'), finding('error', 'b')]}}), ['ERROR', 'a (+1)'])
})
