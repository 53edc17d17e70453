import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { hashtagsIn } from '../src/app/relays/hashtags.ts'
import { deliveriesOf } from '../src/app/agents/notifications.ts'
import { textParts } from './text-parts.js'

const pieces = [
  '#',
  '@',
  ' ',
  ' #',
  ' @',
  'ab',
  'É',
  'e\u0301',
  'B',
  '7',
  '_',
  '-',
  '/',
  '&',
  '.',
  '<b>',
  '😀',
]
const texts = fc.array(fc.constantFrom(...pieces), { maxLength: 10 }).map((some) => some.join(''))

test('the page links the tags and mentions that the workers find, and loses no text', async () => {
  await fc.assert(
    fc.property(texts, (text) => {
      const parts = textParts(text)
      expect(parts.map((part) => part.text).join('')).toBe(text)
      expect(parts.flatMap(({ tag }) => tag ?? [])).toEqual(hashtagsIn(text).map(({ tag }) => tag))
      const mentioned = deliveriesOf({ id: 'zz/1', author: 'zz', text, atMs: 0 }).map(([to]) => to)
      expect([...new Set(parts.flatMap(({ handle }) => handle ?? []))]).toEqual(mentioned)
    }),
    { numRuns: 2_000, seed: 1 },
  )
})
