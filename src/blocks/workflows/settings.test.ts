import { expect, test } from 'vitest'
import { putJson, readKeys, recordIn } from '../../core/block/key-operations.ts'
import { simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import type { KeyValue } from '../../core/contracts/store.ts'
import { testWorkflow } from '../../testing/workflows/test-workflow.ts'
import { plugin } from './server/workflow-metrics.ts'
import { TransactionService } from '../transactions/transaction-service.ts'
import { reject } from './index.ts'
import { keys } from './adapters/keys/run-keys.ts'

test.each([
  [undefined, { release: '0.3' }],
  ['0.4', { release: '0.3' }],
  ['0.5', { release: '0.3', defaults: '0.5' }],
  ['0.6', { release: '0.3', defaults: '0.5', setting: '0.6' }],
] as const)('a run records the setting %s only in values that older workers accept', (compatibility, marks) =>
  testWorkflow(
    async ({ althing }) => {
      await althing.workflows.open('flow', (workflow) => workflow.step('a', () => 1)).run(null, { id: '1' })
      const [kv] = await readKeys(althing.raw, [`${keys.ended}flow/1`])
      const { release, defaults, setting } = recordIn<Record<string, unknown>>(kv as KeyValue)
      expect({ release, defaults, setting }).toEqual(marks)
    },
    { compatibility },
  ),
)

test('a worker leaves a run with an unknown setting to others, says so, and runs the rest', () =>
  simulate(async (app) => {
    const [logged, ran] = [[] as string[], [] as string[]]
    const logger = { log: (_: string, message: string) => void logged.push(message) }
    const world = { ...app.world, compatibility: '0.6' as const, logger }
    const flow = new TransactionService({ ...app, world }).open('flow', async (workflow) => {
      await workflow.waitFor('go')
      await workflow.step('pay', () => void ran.push(workflow.id))
    })
    const mark = async (setting: string): Promise<void> => {
      const [kv] = (await readKeys(app.store, [`${keys.open}flow/newer`])) as [KeyValue]
      await app.store.txn({ then: [putJson(kv.key, { ...recordIn<object>(kv), setting })] })
    }
    const findings = async () =>
      (await plugin.examine?.({ ...app, timeoutMs: 5_000 }))?.map(({ message }) => message)
    for (const id of ['newer', 'own']) await flow.start(null, { id })
    await sleep(world, 1_000)
    await mark('0.99')
    for (const id of ['newer', 'own']) await flow.signal(id, 'go')
    await sleep(world, 100_000)
    expect([ran, (await flow.status('newer')).state]).toEqual([['own'], 'running'])
    expect(logged).toEqual(Array(4).fill(expect.stringContaining("compatibility '0.99'")))
    expect(await findings()).toEqual([expect.stringMatching(/'flow' are too old .* '0.99', such as newer/)])

    await mark('0.6')
    await flow.result('newer')
    await sleep(world, 61_000)
    expect([ran, await findings()]).toEqual([['own', 'newer'], []])
  }))

test.each([
  ['0.4', []],
  [undefined, ['failed']],
  ['0.5', ['cancelled', 'completed', 'failed', 'terminated']],
] as const)(
  'with the setting %s, a restart repeats these children with fixed ids: %j',
  (compatibility, repeated) =>
    testWorkflow(
      async ({ althing: { workflows }, sleep }) => {
        const paid: string[] = []
        const payment = workflows.open('payment', async (workflow) => {
          await workflow.step('pay', () => void paid.push(workflow.id))
          if (workflow.id === 'failed') throw reject('no such account')
          if (workflow.id !== 'completed') await workflow.sleep('receipt', '1h')
        })
        const ids = ['cancelled', 'completed', 'failed', 'terminated']
        const payroll = workflows.open('payroll', (workflow) =>
          Promise.allSettled(ids.map((id) => workflow.child(id, payment, null, { id }))).then(() => {}),
        )
        await payroll.start(null, { id: 'may' })
        await sleep('1m')
        await Promise.all([payment.cancel('cancelled'), payment.terminate('terminated')])
        await payroll.result('may')
        await payroll.restart('may')
        await payroll.result('may')
        expect(paid.slice(ids.length).sort()).toEqual(repeated)
      },
      { compatibility },
    ),
)
