import { describe, expect, test } from 'vitest'
import { connectLeaseStore, type RenewalEngine } from '../../engines/cluster/renewal-thread.ts'
import { renewalThread } from '../../engines/renewal.ts'
import { aborted, type App, simulate, sleep } from '../block/test-bed.test-support.ts'
import { refusal } from '../contracts/errors.ts'
import type { Store } from '../contracts/store.ts'
import { LeaseKeeper } from './lease-keeper.ts'

describe.each(['is refused', 'gets no answer'])('while the renewal thread %s', (fault) => {
  async function keep({ store, world }: App) {
    const seen = { isFaulty: true, loopRenewals: 0 }
    const { renewalEntry: entry } = renewalThread(import.meta.url, (own, engine: RenewalEngine) => {
      const real = connectLeaseStore(own, engine)
      return {
        async keepLeaseAlive(lease, call) {
          if (!seen.isFaulty) return await real.keepLeaseAlive(lease, call)
          if (fault === 'gets no answer') await sleep(own, 10_000)
          throw refusal('unauthenticated', 'no certificate')
        },
      }
    })
    const parts: Partial<Store> = {
      renewal: { entry, engine: store.renewal?.engine },
      grantLease: (...call) => store.grantLease(...call),
      keepLeaseAlive(...call) {
        seen.loopRenewals += 1
        return store.keepLeaseAlive(...call)
      },
    }
    const lease = await new LeaseKeeper(parts as Store, world).keep('3s')
    await sleep(world, 30_000)
    expect(lease.isValid).toBe(true)
    return { lease, seen }
  }

  test('the event loop keeps the lease and warns, until the thread recovers', () =>
    simulate(async (app, bed) => {
      const { lease, seen } = await keep(app)
      expect(bed.process('app').log.lines.filter(({ level }) => level === 'warn')).toMatchObject([
        { message: expect.stringContaining('renewal thread') },
      ])
      seen.isFaulty = false
      await sleep(app.world, 15_000)
      seen.loopRenewals = 0
      bed.process('app').blockLoop(10_000)
      await sleep(app.world, 20_000)
      expect([lease.isValid, seen.loopRenewals]).toEqual([true, 0])
      expect(await app.store.leases()).toHaveLength(1)
    }))

  test('a revoked lease is lost', () =>
    simulate(async (app) => {
      const { lease } = await keep(app)
      await app.store.revokeLease(lease.id)
      expect(await aborted(lease.lost)).toMatchObject({ details: { cause: 'lease-revoked' } })
    }))

  test('a holder that is cut off gives up before its ttl ends', () =>
    simulate(async (app, bed) => {
      const { lease } = await keep(app)
      bed.isolate('app')
      await sleep(app.world, 2_750)
      expect(lease.lost.reason).toMatchObject({ details: { cause: 'store-unreachable' } })
    }))
})
