import { expect, test } from 'vitest'
import type { OperationContext } from '../../core/block/operation.ts'
import { withBed } from '../../core/block/test-bed.test-support.ts'
import { operations } from './queue-operations.ts'

test('an operator adds jobs, and is told what is wrong with them', async () => {
  await withBed(async ({ store, world }) => {
    const context = { store, world } as OperationContext
    const add = (data: string, given: object = {}) =>
      operations.add.run(context, { name: 'mails', data, ...given } as never, {})
    const at = new Date(world.clock.wallMs() + 3_600_000).toISOString()
    expect(await add('{"to":"ada"}', { id: 'ada', at })).toEqual({ id: 'ada', isNew: true })
    expect(await add('{"to":"ada"}', { id: 'ada' })).toEqual({ id: 'ada', isNew: false })
    const job = await operations.job.run(context, { name: 'mails', id: 'ada' }, {})
    expect(job).toMatchObject({ state: 'delayed', data: { to: 'ada' }, header: {} })
    await expect(add('{"to":')).rejects.toThrow('data is "{\\"to\\":", but must be JSON: line 1, column 7')
    await expect(add('1', { at: 'soon' })).rejects.toThrow('at is "soon", but must be a time such as')
    await expect(add('1', { delay: 'soon' })).rejects.toThrow('delay is "soon"')
  })
})
