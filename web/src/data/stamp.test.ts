import assert from 'node:assert/strict'
import {test} from 'node:test'
import {restamp} from './stamp'

process.env.TZ = 'Asia/Tokyo'

test('times in sentences are shown in the chosen zone', () => {
  const answer = () => ({items: [{waiting: {message: 'frozen; waiting until 2020-01-02T20:00:00Z.', until: '2020-01-02T20:00:00Z'}}]})
  assert.deepEqual(restamp(answer(), false).items[0].waiting, {message: 'frozen; waiting until 2020-01-03 05:00:00.', until: '2020-01-02T20:00:00Z'})
  assert.equal(restamp(answer(), true).items[0].waiting.message, 'frozen; waiting until 2020-01-02 20:00:00Z.')
})

test('what people wrote stays as it is', () => {
  const answer = {args: {message: 'at 2020-01-02T20:00:00Z'}, message: 'no 2020-01-02T20:00:00Z.tar, "2020-01-02T20:00:00Z" or 2020-99-02T20:00:00Z'}
  assert.deepEqual(restamp(structuredClone(answer), false), answer)
})

test('durations are written as on the page, and a sentence without its command line wins', () => {
  assert.equal(restamp({message: 'not within 2m0s: 1h30m0s, 45s; k8s, 1.5s and "30s" stay'}, true).message, 'not within 2 min: 1 h 30 min, 45 s; k8s, 1.5s and "30s" stay')
  assert.equal(restamp({message: 'held; run: replictl node release', brief: 'held'}, true).message, 'held')
})

test('colours are dropped, except from what is edited', () => {
  const red = '\x1b[31mlate\x1b[0m'
  assert.deepEqual(restamp({attributes: {state: [red]}, reason: red, text: red}, true), {attributes: {state: ['late']}, reason: 'late', text: red})
})
