/** Takes each limit that a user can reach to its documented number, and one step beyond. */
import { describe, expect, test } from 'vitest'
import { agora } from './agora.test-support.ts'
import { cluster } from './cluster.test-support.ts'
import { compute } from './compute.test-support.ts'
import { coordination } from './coordination.test-support.ts'
import { endpoints } from './endpoints.test-support.ts'
import { libraries } from './libraries.test-support.ts'
import { messaging } from './messaging.test-support.ts'
import { storage } from './storage.test-support.ts'

const areas = { storage, cluster, coordination, messaging, compute, libraries, endpoints, agora }
const isLong = process.env['ALTHING_TEST_LEVEL'] === 'long'

describe.each(Object.entries(areas))('%s', (_, tables) => {
  for (const row of tables.flat()) {
    const { name, bound, beyond } = row
    const { step = 1, isCostly = false } = bound
    if (isCostly && !isLong) continue
    const [side, last, next] =
      'max' in bound ? ['most', bound.max, bound.max + step] : ['least', bound.min, bound.min - step]

    test(`${name}: at ${side} ${last.toLocaleString('en-US')}`, async () => {
      const within = await row.attempt(last)
      if (within.error !== undefined) throw within.error
      const past = await row.attempt(next)
      if (beyond === 'cut') {
        expect([within, past]).toEqual([{ value: last }, { value: last }])
        return
      }
      const { words, ...fields } = beyond
      expect(past.error, `the error at ${next}`).toMatchObject(fields)
      expect((past.error as Error).message).toContain(words)
    })
  }
})
