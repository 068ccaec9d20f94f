import assert from 'node:assert/strict'
import {test} from 'node:test'
import {placeAfter} from './place'
import {suggest, type Knowledge, type Schema} from './suggestions'

test('the place of the cursor follows indentation and brackets', () => {
  const stage = 'spec:\n  stages:\n    - name: a\n'
  for (const [before, want] of [
    ['', 'key  '],
    ['kind: Pl', 'value kind Pl'],
    ['spec:\n  sta', 'key spec sta'],
    ['spec:\n  a: 1\n\n# note\nmeta', 'key  meta'],
    [stage + '      ba', 'key spec.stages.- ba'],
    [stage + '    - ', 'key spec.stages.- '],
    [stage + '  ti', 'key spec ti'],
    ['spec:\n  stages:\n  - name: a\n  - na', 'key spec.stages.- na'],
    ['spec:\n  stages:\n  - name: a\n  ti', 'key spec ti'],
    ['spec:\n  stages:\n    -\n      na', 'key spec.stages.- na'],
    [stage + '      steps:\n        - action: x.io/te', 'value spec.stages.-.steps.-.action x.io/te'],
    [stage + '      steps: [{name: "a, }", ac', 'key spec.stages.-.steps.- ac'],
    [stage + '      steps: [{name: a}, {name: b,\n         action: ', 'value spec.stages.-.steps.-.action '],
    [stage + '      steps: &s [{name: a}] # {\n      he', 'key spec.stages.- he'],
    ['spec:\n  description: |\n    a: {\n  pa', 'key spec pa'],
    ['spec:\n  description: |\n    some', undefined],
    ['spec: # a', undefined],
    ['spec:', undefined],
    ['a: "te', undefined],
    ['a: {b: "te', undefined],
    ['a: two words', undefined],
  ]) {
    const place = placeAfter(before!)
    assert.equal(place && `${place.wants} ${place.path.join('.')} ${place.word}`, want, before)
  }
})

test('keys come from the schema of the kind, and actions from the nodes', async () => {
  const step: Schema = {properties: {name: {}, action: {}, always: {type: 'boolean'}, args: {}, wait_for: {anyOf: [{enum: ['restart']}, {}]}}}
  const knows: Knowledge = {
    schema: async (kind) => ({properties: {spec: {properties: kind === 'Freeze' ? {clusters: {items: {}}} : {steps: {items: step}}}}}),
    names: async (of) => [{label: 'an ' + of}],
  }
  for (const [text, want] of [
    ['spec:\n  steps:\n    - name: a\n      |', 'action always args wait_for'],
    ['spec:\n  steps: [{action: |}]', 'an action'],
    ['spec:\n  steps: [{args: {action: |}}]', undefined],
    ['spec:\n  steps: [{always: |}]', 'true false'],
    ['spec:\n  steps: [{wait_for: |}]', 'restart'],
    ['kind: Playbook\n---\nspec:\n  |\nkind: Freeze', 'clusters'],
    ['kind: Freeze\nspec:\n  clusters:\n    - |', 'an cluster'],
    ['spec:\n  |\n---\nkind: Freeze', 'steps'],
  ]) {
    const found = await suggest(text!.replace('|', ''), text!.indexOf('|'), knows)
    assert.equal(found?.options.map((option) => option.label).join(' '), want, text)
  }
})

test('a key that is corrected keeps its colon', async () => {
  const knows: Knowledge = {schema: async () => ({properties: {batch: {}}}), names: async () => []}
  assert.equal((await suggest('bat: 2', 3, knows))?.options[0]?.apply, undefined)
  assert.equal((await suggest('bat\n', 3, knows))?.options[0]?.apply, 'batch: ')
})
