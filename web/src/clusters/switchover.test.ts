import assert from 'node:assert/strict'
import {test} from 'node:test'
import {maySucceed, primariesOf} from './switchover'

const node = (role, more = {}) => ({node_id: role, role, status: 'HEALTHY', shards: [{id: 'data'}], upkeep: {switchover: {}}, ...more})

test('a held node neither gets nor gives the role of primary', () => {
  const [primaries, hold] = [primariesOf([node('PRIMARY')]), {state: 'GRANTED'}]
  assert.equal(maySucceed(node('SECONDARY'), primaries), true)
  assert.equal(maySucceed(node('SECONDARY', {hold}), primaries), false)
  assert.deepEqual(primariesOf([node('PRIMARY', {hold})]), [])
})
