import assert from 'node:assert/strict'
import {test} from 'node:test'
import type {Node} from '../api/types'
import {byName, byStatus} from './order'

const node = (node_id: string, status = 'HEALTHY', disabled = false): Node => ({node_id, status, disabled, cluster_id: 'c', agent_url: '', present: true})
const names = (nodes: Node[]): string => nodes.map((one) => one.node_id).join(' ')

test('nodes are in natural order, also after others have come and gone', () => {
  assert.equal(names(byName([node('a-1'), node('a-10'), node('a-2')])), 'a-1 a-2 a-10')
  const changed = byName([node('a-1'), node('a-10'), node('a-2', 'UNHEALTHY')])
  assert.equal(changed[1]!.status, 'UNHEALTHY')
  assert.equal(names(byName([node('a-1'), node('a-10'), node('a-3')])), 'a-1 a-3 a-10')
  assert.equal(names(byName([node('a-10'), node('a-2')])), 'a-2 a-10')
})

test('what needs a person comes first', () => {
  const groups = byStatus([node('a'), node('b', 'UNHEALTHY', true), node('c', 'UNHEALTHY'), node('d', 'STRANGE'), node('e')])
  assert.deepEqual(
    groups.map(([status, nodes]) => `${status} ${names(nodes)}`),
    ['STRANGE d', 'UNHEALTHY c', 'DISABLED b', 'HEALTHY a e'],
  )
})
