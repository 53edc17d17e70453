import { expect, test } from 'vitest'
import { eventually, withBed } from '../../core/block/test-bed.test-support.ts'
import { Discovery } from './discovery.ts'
import { ServiceCatalogue } from './service-catalogue.ts'

test('services whose names differ only in case answer to either, also when one of them goes', async () => {
  await withBed(async ({ store, world, accept }) => {
    const discovery = new Discovery({ store, world, accept })
    const catalogue = new ServiceCatalogue({ store, world })
    const first = await discovery.register({ service: 'Shop.main', id: 'a', address: 'a:1' })
    await discovery.register({ service: 'shop.MAIN', id: 'b', address: 'b:1' })
    const ids = (name: string): string[] | undefined =>
      catalogue.instancesIgnoringCase(name)?.map(({ id }) => id)
    await eventually(world, () => expect(ids('SHOP.main')).toEqual(['a', 'b']))
    expect(catalogue.hasNameBelow('Main')).toBe(true)
    expect(catalogue.hasNameBelow('hop.main')).toBe(false)
    await first.deregister()
    await eventually(world, () => expect(ids('shop.main')).toEqual(['b']))
    await catalogue.close()
    await discovery.close()
  })
})
