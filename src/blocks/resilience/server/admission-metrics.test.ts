import { expect, test } from 'vitest'
import { placeReportsPrefix } from '../../../core/admission/place-reports.ts'
import { placeOf } from '../../../core/admission/places.ts'
import { prefixRange } from '../../../core/base/bytes.ts'
import { keysUnder, overriding, simulate, sleep } from '../../../core/block/test-bed.test-support.ts'
import type { Scrape } from '../../../server/metrics/block-metrics.ts'
import { Althing } from '../../althing.ts'
import { plugin } from './admission-metrics.ts'

test('the leader reports the places of an application, from its first shed request until it closes', () =>
  simulate(async ({ store, world }, bed) => {
    const scrape = async (role: string) => {
      const stored = await store.range(prefixRange(placeReportsPrefix))
      const node = { id: 1, host: { group: { role }, model: { range: () => stored } } }
      const source = await plugin.read({ node, world: bed.process('node') } as unknown as Scrape)
      return plugin.table['place_shed_total{place,program}']?.[1](source)
    }
    const althing = new Althing(overriding(store, { close: async () => {} }), world)
    await sleep(world, 6_000)
    expect(await keysUnder(store, placeReportsPrefix)).toEqual([])
    placeOf(world.clock, 'actors carts').countShed(0)
    placeOf(bed.process('node').clock, 'own').countShed(0)
    await sleep(world, 6_000)
    const series = ['actors carts', expect.stringContaining('process'), 1]
    expect(await scrape('leader')).toContainEqual(series)
    expect(await scrape('follower')).not.toContainEqual(series)
    expect(await scrape('follower')).toContainEqual(['own', 'node 1', 1])
    await althing.close()
    expect(await scrape('leader')).not.toContainEqual(series)
  }))
