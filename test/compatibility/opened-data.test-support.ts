import { type Althing, isAlthingError } from 'althing'
import { expect } from 'vitest'
import { within } from '../processes/support/eventually.ts'
import { breaks } from './breaks.ts'
import { type Contents, readAll } from './contents.ts'
import { readJson } from './stored-data.ts'
import { type Scenarios, scenarios } from './in-flight/scenarios.ts'

/** All that the recorded release read from its own files. */
export async function expectContents(althing: Althing, name: string): Promise<void> {
  expect(breaks(readJson<Contents>(`${name}.contents.json`), await readAll(althing))).toEqual([])
}

/** Locks, releases, counters and ids continue where the recorded release had stopped. */
export async function expectGoesOn({ store, locks, config, counters, ids }: Althing): Promise<void> {
  const { token = Number.NaN } = (await locks.explain('held')).holder ?? {}
  await locks.forceRelease('held', { by: 'ann', reason: 'its process has ended' })
  expect((await locks.explain('held')).holder).toMatchObject({ owner: 'second' })
  expect((await locks.acquire('taken')).token).toBeGreaterThan(token)

  const { stable } = await config.promote('shop', { author: 'ann' })
  expect(stable.values['pool']).toEqual({ value: 20, isSecret: false })
  expect(await counters.add('orders')).toBe(2n ** 62n)

  const last = (await store.get('last-ids'))?.value as { readonly invoice: string; readonly order: string }
  expect(await ids.segment('invoices').nextAsync()).toBeGreaterThan(BigInt(last.invoice))
  expect(await ids.explain(last.order, { namespace: 'orders' })).toMatchObject({
    holder: { label: 'billing-1' },
  })
  const orders = await ids.snowflake('orders')
  expect(await orders.nextAsync()).toBeGreaterThan(BigInt(last.order))
}

/** Ends the leases of the recorded workers now, instead of waiting for them to expire. Leases of an hour stay. */
async function endShortLeases({ raw }: Althing, recorded: readonly unknown[]): Promise<void> {
  for (const { lease, ttlMs } of await raw.leases()) {
    if (ttlMs > 300_000 || !recorded.includes(lease)) continue
    await raw.revokeLease(lease).catch((error: unknown) => {
      if (!isAlthingError(error, 'lease-not-found')) throw error
    })
  }
}

/**
 * Finishes each scenario that the recorded release began. A failure names its scenario. Only a few run at once, because
 * on a busy machine they would use up each other's time limits.
 */
export async function expectWorkResumes(
  althing: Althing,
  name: string,
  {
    more,
    except,
    atOnce = 12,
  }: { readonly more?: Scenarios; readonly except?: string; readonly atOnce?: number } = {},
): Promise<void> {
  const { leases, ...begun } = readJson<Contents>(`${name}.work.json`)
  await endShortLeases(althing, leases as readonly unknown[])
  const failures: Error[] = []
  const resume = async ([title, notes]: [string, unknown]): Promise<void> => {
    try {
      const scenario = more?.[title] ?? scenarios[title]
      if (scenario === undefined) throw new Error('the scenario is gone')
      await within(title, scenario.resume(althing, notes))
    } catch (cause) {
      failures.push(new Error(`${title} did not resume`, { cause }))
    }
  }
  const due = Object.entries(begun).filter(([title]) => title !== except)
  const lane = async (): Promise<void> => {
    for (let next = due.shift(); next !== undefined; next = due.shift()) await resume(next)
  }
  await Promise.all(Array.from({ length: Math.min(atOnce, due.length) }, lane))
  if (failures.length > 0) throw new AggregateError(failures)
}
