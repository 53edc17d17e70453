import { expect, test } from 'vitest'
import type { OperationContext } from '../../core/block/operation.ts'
import { eventually, keysUnder, withBed } from '../../core/block/test-bed.test-support.ts'
import { BusService } from './bus.ts'
import { busPrefix } from './bus-keys.ts'
import { operations } from './bus-operations.ts'

test('operators publish, ask and bind, and leave nothing of their own behind', async () => {
  await withBed(async (app) => {
    const context: OperationContext = {
      ...app,
      signer: () => undefined,
      secrets: () => Promise.reject() as never,
    }
    const seen: unknown[] = []
    const bus = new BusService({ ...app, program: 'shop' })
    await bus.subscribe('orders.*', ({ data }) => seen.push(data))
    await bus.reply('price', ({ data }) => ({ of: data, is: 7 }))
    await operations.publish.run(context, { subject: 'orders.placed', data: '{"id":7}' }, {})
    await eventually(app.world, () => expect(seen).toEqual([{ id: 7 }]))
    expect(await operations.request.run(context, { subject: 'price', data: '"figs"' }, {})).toEqual({
      answer: { of: 'figs', is: 7 },
    })
    expect(await operations.repliers.run(context, {}, {})).toEqual([{ pattern: 'price', program: 'shop' }])
    await bus.close()
    const pdf = { name: 'x', queue: 'q', rule: '{"any":{"format":"pdf"}}' }
    expect(await operations.bind.run(context, { ...pdf, kind: 'headers' }, {})).toEqual({ bound: true })
    expect(await operations.bind.run(context, { ...pdf, kind: undefined }, {})).toEqual({ bound: false })
    const bindings = [{ queue: 'q', rule: { any: { format: 'pdf' } } }]
    expect(await operations.exchanges.run(context, {}, {})).toEqual([
      { name: 'x', kind: 'headers', bindings },
    ])
    expect(await operations.unbind.run(context, { ...pdf, queue: 'other' }, {})).toEqual({ unbound: false })
    expect(await operations.unbind.run(context, pdf, {})).toEqual({ unbound: true })
    await expect(operations.unbind.run(context, pdf, {})).rejects.toMatchObject({ code: 'not-found' })
    expect(await keysUnder(app.store, busPrefix)).toEqual([])
  })
})
