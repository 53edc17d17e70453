import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { book, emptyLedger, end, type Entry, type Ledger } from './ledger.ts'

const entryOf = (i: number, credits = 1): Entry => ({ id: `tip-${i}`, atMs: i + 1, credits })

test('a tip counts once if kept and never if undone, however often and late its steps are repeated', async () => {
  const steps = fc.array(fc.tuple(fc.nat(59), fc.boolean()), { minLength: 300, maxLength: 400 })
  await fc.assert(
    fc.property(steps, (all) => {
      let ledger = emptyLedger
      const booked = new Set<number>()
      const undone = new Set<number>()
      for (const [i, isBooking] of all) {
        const before = ledger
        const after = isBooking ? book(before, entryOf(i)) : end(before, entryOf(i), i % 2 ? 'undo' : 'keep')
        if (typeof after !== 'string') ledger = after
        if (isBooking && after === ledger) booked.add(i)
        if (!isBooking && i % 2) undone.add(i)
        expect(ledger.credits).toBe([...booked].filter((each) => !undone.has(each)).length)
      }
      expect(ledger.ended.length).toBeLessThanOrEqual(20)
    }),
    { numRuns: 30 },
  )
})

test('refuses a debt, and more than a hundred tips under way', () => {
  expect(book({ ...emptyLedger, credits: 3 }, entryOf(0, -4))).toBe('the wallet has only 3 credits')
  let ledger = emptyLedger
  for (let i = 0; i < 100; i++) ledger = book(ledger, entryOf(i)) as Ledger
  expect(book(ledger, entryOf(100))).toBe('100 other tips are under way')
  expect(book(ledger, entryOf(99))).toBe(ledger)
})
