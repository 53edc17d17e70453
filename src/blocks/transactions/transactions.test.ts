// These run on every engine.
import { describe, expect, test } from 'vitest'
import { readKeys, recordIn } from '../../core/block/key-operations.ts'
import {
  aborted,
  type App,
  eventually,
  keysUnder,
  sleep,
  withBed,
} from '../../core/block/test-bed.test-support.ts'
import { QueueService } from '../queues/queue-service.ts'
import { accountsPrefix, storeBank } from './sim/bank.ts'
import { commitProtocols } from './commit/coordinator.ts'
import { expectContract } from './commit/participant-contract.test-support.ts'
import type { WorkflowContext } from '../workflows/engine/workflow-context.ts'
import { TransactionService } from './transaction-service.ts'

const accountAt =
  ({ store }: App) =>
  async (name: string) =>
    (await readKeys(store, [accountsPrefix + name])).map((kv) => kv && recordIn(kv))[0]
const patient = (app: App) => new TransactionService({ ...app, ttl: '1m' })

describe('transactions', () => {
  test('a store as a participant bears repeated, late and racing calls', () =>
    withBed(async (app) => {
      await using service = patient(app)
      const party = service.storeParticipant(storeBank)
      await expectContract(party, accountAt(app))
      await party.prepare({ id: 'a', attempt: 2 }, { account: 'a', amount: 1 })
      await expect(party.precommit?.({ id: 'a', attempt: 1 })).rejects.toMatchObject({ code: 'stale-token' })
    }))

  test.each(commitProtocols)('the same participants change all or nothing under %s', (protocol) =>
    withBed(async (app) => {
      await using service = patient(app)
      const bank = service.storeParticipant(storeBank)
      const transfer = service.coordinator('transfer', { from: bank, to: bank }, { protocol, timeout: '5m' })
      const [from, to] = [
        { account: 'a', amount: -5 },
        { account: 'b', amount: 5 },
      ]
      await transfer.run({ from, to }, { id: 'one' })
      await transfer.run({ from, to }, { id: 'one' })
      await expect(transfer.run({ from, to: { ...to, isRefused: true } })).rejects.toThrow(
        'prepare to: the account is closed',
      )
      expect(await Promise.all(['a', 'b'].map(accountAt(app)))).toEqual([
        { balance: -5, pending: 0 },
        { balance: 5, pending: 0 },
      ])
    }),
  )

  test('a queue as a participant gets a job only from a commit', () =>
    withBed(async (app) => {
      await using service = patient(app)
      await using queues = new QueueService(app)
      const parties = {
        mail: service.queueParticipant(queues.open('mails')),
        bank: service.storeParticipant(storeBank),
      }
      const order = service.coordinator('order', parties, { timeout: '5m' })
      await Promise.allSettled(
        [true, false].map((isRefused) =>
          order.run({ mail: 'thanks', bank: { account: 'a', amount: 1, isRefused } }),
        ),
      )
      expect(await keysUnder(app.store, '/althing/queues/mails/inbox/')).toHaveLength(1)
    }))

  test('a saga resumes in another process, and repeats only the step that was interrupted', () =>
    withBed(async (app, bed) => {
      const keys: string[] = []
      const body = (place: string) => async (saga: WorkflowContext) => [
        await saga.step('first', () => place),
        await saga.step('second', ({ key, signal }) => {
          keys.push(key)
          return place === 'there' ? aborted(signal) : place
        }),
      ]
      const other = bed.spawn(
        'other',
        async (there) => void new TransactionService({ ...there, ttl: '2s' }).open('trip', body('there')),
      )
      await using service = patient(app)
      const { id } = await service.open('trip').start(null)
      await eventually(app.world, () => expect(keys).not.toEqual([]))
      other.crash()
      expect(await service.open('trip', body('here')).result(id)).toEqual(['there', 'here'])
      expect(new Set(keys).size).toBe(1)
    }))

  test('duplicates wait for the first answer, which is bound to caller and request', () =>
    withBed(async (app) => {
      await using service = patient(app)
      let runs = 0
      const pay = service.idempotent(
        'pay',
        (caller: string, request: object) => ({ key: 'k', caller, request, waitTimeout: '5m' }),
        async () => {
          await sleep(app.world, 50)
          if (++runs === 1) throw new Error('no connection')
          return runs
        },
      )
      await expect(pay('ada', {})).rejects.toThrow('no connection')
      expect(
        await Promise.all([
          pay('ada', { a: 1, b: 2 }),
          pay('ada', { b: 2, a: 1 }),
          pay('ada', { a: 1, b: 2 }),
        ]),
      ).toEqual([2, 2, 2])
      await expect(pay('ada', { a: 2 })).rejects.toMatchObject({ code: 'conflict' })
      expect(await pay('bob', { a: 1, b: 2 })).toBe(3)
    }))
})
