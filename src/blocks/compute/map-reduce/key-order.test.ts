import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { textHash } from '../../../core/base/text-hash.ts'
import { compareKeys } from './job-definition.ts'
import { keyOrder } from './key-order.ts'

test.each(['a', 'ab', '0123456789', '\0a\ud800\uffff'])('orders texts like a stable sort (%#)', (letters) => {
  let draws = 0
  const below = (limit: number) => (textHash(String(draws++)) >>> 0) % limit
  const text = () => Array.from({ length: below(20) }, () => letters[below(letters.length)]).join('')
  for (const prefix of ['', 'user-', 'x'.repeat(300)])
    for (const length of [0, 1, 2, 3, 512, 513]) {
      const keys = Array.from({ length }, () => prefix + text())
      const sorted = [...keys.entries()].sort(([, a], [, b]) => compareKeys(a, b))
      expect([...keyOrder(keys)]).toEqual(sorted.map(([index]) => index))
    }
})

test('orders numbers, and numbers among texts, like a stable sort', async () => {
  const kinds = [
    fc.integer({ min: -20, max: 20 }),
    fc.integer(),
    fc.maxSafeInteger(),
    fc.double({ noNaN: true, noDefaultInfinity: true }),
    fc.oneof(fc.nat(9), fc.constantFrom(0.5, 1e300, 'a', '')),
  ]
  for (const kind of kinds)
    await fc.assert(
      fc.property(fc.array<string | number>(kind, { minLength: 50, maxLength: 200 }), (keys) => {
        const sorted = [...keys.entries()].sort(([, a], [, b]) => compareKeys(a, b))
        expect([...keyOrder(keys)]).toEqual(sorted.map(([index]) => index))
      }),
      { numRuns: 30 },
    )
})
