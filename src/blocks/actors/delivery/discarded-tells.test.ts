import { expect, test } from 'vitest'
import { eventually, overriding, simulate, sleep } from '../../../core/block/test-bed.test-support.ts'
import { refusal } from '../../../core/contracts/errors.ts'
import type { Store } from '../../../core/contracts/store.ts'
import { idsOf, openCounters } from '../actors.test-support.ts'

const failing = { partitions: 1, run: () => Promise.reject(new Error('no')) }

test.each([
  { bytes: 10, sent: 510, kept: 1_000 },
  { bytes: 300_000, sent: 3, kept: 4 },
])('a partition keeps $kept tells of $bytes bytes that threw, across hosts', ({ bytes, sent, kept }) =>
  simulate(async (app) => {
    const counters = openCounters(app, failing)
    for (const round of [1, 2]) {
      await using _ = await counters.host()
      await Promise.all(idsOf(sent).map(() => counters.tell('a', 'run', 'x'.repeat(bytes))))
      await counters.tell('a', 'add', 1)
      await sleep(app.world, 900)
      expect(await counters.call('a', 'get')).toBe(round)
    }
    const letters = await counters.deadLetters({ limit: 1_000 })
    expect([letters.length, await counters.deadLetters({ after: letters.at(-1)?.id })]).toEqual([kept, []])
    expect(letters[0]).toMatchObject({ actor: 'a', type: 'tell', target: 'run', error: 'no', attempts: 1 })
  }),
)

test('a store without room for the dead letter still gets rid of the tell', () =>
  simulate(async (app) => {
    const txn: Store['txn'] = (request, options) =>
      request.then?.some(({ op, key }) => op === 'put' && key.includes('/dead/'))
        ? Promise.reject(refusal('no-space', 'full'))
        : app.store.txn(request, options)
    const counters = openCounters({ ...app, store: overriding(app.store, { txn }) }, failing)
    await counters.host()
    await counters.tell('a', 'run')
    await counters.tell('a', 'add', 1)
    await eventually(app.world, async () => expect(await counters.call('a', 'get')).toBe(1))
  }))
