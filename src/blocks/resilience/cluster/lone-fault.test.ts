import { expect, test } from 'vitest'
import { Discovery } from '../../discovery/discovery.ts'
import { eventually, withBed } from '../../../core/block/test-bed.test-support.ts'
import { LoneFault } from './lone-fault.ts'

test('discovery reports an instance as unhealthy while it alone cannot reach a dependency', () =>
  withBed(async (app) => {
    const discovery = new Discovery(app)
    const registration = await discovery.register({ service: 'shop', address: '10.0.0.1:80' })
    const until = (state: string): Promise<void> =>
      eventually(app.world, async () =>
        expect((await discovery.instances('shop')).map(({ health }) => health.state)).toEqual([state]),
      )
    const closing = new AbortController()
    const fault = new LoneFault(app.world, registration, closing.signal)
    await until('healthy')
    fault.isAlone = true
    await until('unhealthy')
    fault.isAlone = false
    await until('healthy')
    closing.abort()
    await discovery.close()
  }))
