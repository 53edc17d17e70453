import { expect, test } from 'vitest'
import { holdRole, type Role } from '../../../core/block/role.ts'
import { type App, simulate, sleep } from '../../../core/block/test-bed.test-support.ts'
import { LeaseKeeper } from '../../../core/leases/lease-keeper.ts'
import { relayInTurns } from './relay-turns.ts'

/** Relays of one name. A table is a list of rows, each the time that its send takes. */
function relaysIn({ store, world }: App) {
  const keeper = new LeaseKeeper(store, world)
  const role: Role = { store, world, keeper, ttlMs: 10_000, key: '/relays/shop', what: 'the relay' }
  const stop = new AbortController()
  const seen = { terms: 0, active: 0, maxActive: 0 }
  const start = (table: number[]) => {
    const run = async (ended: AbortSignal, _: unknown, isAsked = () => false) => {
      seen.terms++
      seen.maxActive = Math.max(seen.maxActive, ++seen.active)
      while (!ended.aborted && !isAsked()) {
        const [sendMs] = table
        await sleep(world, sendMs ?? 100)
        if (sendMs !== undefined) table.shift()
      }
      seen.active--
    }
    void relayInTurns(role, { run, turnMs: 5_000, firstDue: async () => table[0]?.toString() }, stop.signal)
  }
  return { role, seen, start, stop }
}

test('tables that share a name take turns, even beside a busy one with standbys', () =>
  simulate(async (app) => {
    const { seen, start, stop } = relaysIn(app)
    const busy = Array.from({ length: 500 }, (_, i) => 200 + i)
    const others = [[1, 2], [3]]
    for (const table of [busy, busy, busy, ...others]) await sleep(app.world, 100).then(() => start(table))
    await sleep(app.world, 25_000)
    expect(others).toEqual([[], []])
    const left = busy.length
    await sleep(app.world, 10_000)
    expect([busy.length < left, seen.maxActive]).toEqual([true, 1])
    stop.abort()
  }))

test('the relay of one table keeps its role, also during a slow send', () =>
  simulate(async (app) => {
    const { seen, start, stop } = relaysIn(app)
    const table = [1_000, 2_000, 3_000, 60_000]
    for (const _ of [1, 2, 3]) start(table)
    await sleep(app.world, 60_000)
    expect(seen.terms).toBe(1)
    await sleep(app.world, 30_000)
    expect([table, seen.active, seen.maxActive]).toEqual([[], 1, 1])
    stop.abort()
  }))

test('a holder that heeds no request is waited for', () =>
  simulate(async (app) => {
    const { role, seen, start, stop } = relaysIn(app)
    const older = new AbortController()
    void holdRole(role, older.signal, () => sleep(app.world, 30_000).then(() => older.abort()))
    await sleep(app.world, 1_000)
    start([1])
    await sleep(app.world, 25_000)
    const { kvs } = await app.store.range({ key: '/relays/shop/next' })
    expect([seen.terms, kvs.length]).toEqual([0, 1])
    await sleep(app.world, 10_000)
    expect([seen.terms, seen.active]).toEqual([1, 1])
    stop.abort()
  }))
