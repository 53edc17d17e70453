import { expect, test } from 'vitest'
import { Service } from '../../core/block/service.ts'
import { keysUnder, simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import { TransactionService } from './transaction-service.ts'

test('the key of a process that is cut off passes on, and both get the first stored answer', () =>
  simulate(async (app, bed) => {
    let late: Promise<unknown> | undefined
    bed.spawn('other', async (other) => {
      late = new TransactionService(other).once('pay', { key: 'k' }, () =>
        sleep(other.world, 40_000).then(() => 'there'),
      )
    })
    await sleep(app.world, 2_000)
    const service = new TransactionService(app)
    await expect(service.once('pay', { key: 'k', waitTimeout: '1s' }, () => 'early')).rejects.toMatchObject({
      code: 'timeout',
    })
    const mend = bed.isolate('other')
    expect(await service.once('pay', { key: 'k' }, () => 'here')).toBe('here')
    mend()
    expect(await late).toBe('here')
  }))

test('work whose answer cannot be kept does not run again until its key expires', () =>
  simulate(async (app) => {
    const service = new TransactionService(app)
    for (const answer of [2n ** 1024n, 1])
      await expect(service.once('pay', { key: 'k', keepFor: '1m' }, () => answer)).rejects.toThrow(
        'the work is done',
      )
    await sleep(app.world, 80_000)
    expect(await keysUnder(app.store, '/althing/transactions/')).toEqual([])
  }))

test('a shutdown waits until the answer is stored', () =>
  simulate(async (app) => {
    const service = new TransactionService(app)
    const first = service.once('pay', { key: 'k' }, () => sleep(app.world, 5_000).then(() => 'first'))
    await sleep(app.world, 2_000)
    await Service.drain(service)
    expect(await keysUnder(app.store, '/althing/transactions/idempotency/answers/')).toHaveLength(1)
    await service.close()
    expect([await new TransactionService(app).once('pay', { key: 'k' }, () => 'again'), await first]).toEqual(
      ['first', 'first'],
    )
  }))
