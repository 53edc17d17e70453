import assert from 'node:assert'
import { describe, expect, test } from 'vitest'
import { type Althing, open } from '../../../index.ts'
import { type Scenario, simulate } from './index.ts'
import { failureOf } from './scenarios.test-support.ts'

const url = 'althing://db:7400'

/** Takes the next number while it holds a lock or a permit. `outside` stands for the service's own database. */
type Draw = (althing: Althing, outside: { last: number }) => Promise<number>

/** Two clerks each draw two invoice numbers. No number may be given twice. */
function invoices(draw: Draw): Scenario {
  return async (sim) => {
    const given: number[] = []
    const outside = { last: 0 }
    sim.serve('ledger', () => Response.json(outside.last))
    const clerk = async () => {
      const althing = await open(url)
      for (let i = 0; i < 2; i++)
        await draw(althing, outside).then(
          (number) => given.push(number),
          () => {},
        )
    }
    await Promise.all([sim.run('a', clerk), sim.run('b', clerk)])
    assert.equal(new Set(given).size, given.length, `a number was given twice: ${given.join()}`)
  }
}

/** A call that reports a lost lock comes too late: the number is on the invoice by then. */
async function underLock({ locks }: Althing, ttl: string, work: () => Promise<number>): Promise<number> {
  const lock = await locks.acquire('invoices', { ttl, waitTimeout: '3m' })
  return await work().finally(() => lock.release().catch(() => {}))
}

async function nextInStore({ store }: Althing): Promise<number> {
  const next = Number((await store.get('last'))?.value ?? 0) + 1
  await store.put('last', next)
  return next
}

const unfenced: Record<string, Draw> = {
  'reads the store': (althing) => underLock(althing, '30s', () => nextInStore(althing)),
  'has a lock that outlasts every ordinary pause': (althing) =>
    underLock(althing, '1m', () => nextInStore(althing)),
  'reads over HTTP': (althing, outside) =>
    underLock(
      althing,
      '30s',
      async () => (outside.last = Number(await (await fetch('http://ledger/')).json()) + 1),
    ),
  'waits for a timer': (althing, outside) =>
    underLock(althing, '30s', async () => {
      const next = outside.last + 1
      await new Promise((resolve) => setTimeout(resolve, 5))
      return (outside.last = next)
    }),
}

describe('a holder that is paused between its read and its write', () => {
  test.each(Object.entries(unfenced))('is found with the defaults if it %s', async (_, draw) => {
    const { message, faults } = await failureOf(invoices(draw))
    expect(message).toContain('a number was given twice')
    expect(faults.map(({ kind }) => kind)).toContain('pause')
  })

  test('does no harm in the same seed if its write is fenced', async () => {
    const { seed } = await failureOf(invoices(unfenced['reads the store'] as Draw))
    const fenced: Draw = ({ locks, store }) =>
      locks.with('invoices', async (lock) => {
        const next = Number((await store.get('last'))?.value ?? 0) + 1
        await lock.txn({ then: [{ op: 'put', key: 'last', value: Buffer.from(String(next)) }] })
        return next
      })
    const { log } = await simulate(invoices(fenced), { seeds: [seed] })
    expect(log.join()).toContain('until its leases have ended')
  })
})
