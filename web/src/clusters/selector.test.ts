import assert from 'node:assert/strict'
import {test} from 'node:test'
import {narrowed, scopeOf, selects, termsOf} from './selector'

test('a selector is names with values, and nothing else', () => {
  assert.deepEqual(termsOf(' engine == redis, query!=a=b,'), [{name: 'engine', value: 'redis', negated: false}, {name: 'query', value: 'a=b', negated: true}])
  assert.deepEqual(termsOf(''), [])
  for (const text of ['engine', ' =redis', 'engine=redis,env']) assert.equal(termsOf(text), undefined)
})

test('all terms have to hold, and a missing label is empty', () => {
  const holds = (selector: string): boolean => selects(termsOf(selector)!, {engine: 'redis'})
  for (const selector of ['engine=redis,env=', 'constructor=', 'env!=staging']) assert.ok(holds(selector), selector)
  for (const selector of ['engine=redis,env=staging', 'engine!=redis']) assert.ok(!holds(selector), selector)
})

test('a label replaces the terms about its name', () => {
  assert.equal(narrowed(termsOf('env!=staging,tier!=1')!, 'tier', '2'), 'env!=staging,tier=2')
})

test('a scope names patterns and labels', () => {
  assert.equal(scopeOf(['*']), 'all clusters')
  assert.equal(scopeOf(['*'], {env: 'staging'}), 'clusters with env=staging')
  assert.equal(scopeOf(['shop-*', 'orders'], {env: 'staging'}), 'shop-*, orders with env=staging')
})
