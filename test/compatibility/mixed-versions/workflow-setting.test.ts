import { pathToFileURL } from 'node:url'
import { expect, test, type TestContext } from 'vitest'
import { covering } from '../../levels/level.ts'
import { TransactionService } from '../../../src/blocks/transactions/transaction-service.ts'
import { reject, type WorkflowContext } from '../../../src/blocks/workflows/index.ts'
import { simulate, sleep } from '../../../src/core/block/test-bed.test-support.ts'
import { cachedRelease } from '../../processes/support/previous-release.ts'
import { keys } from '../../../src/blocks/workflows/adapters/keys/run-keys.ts'
import { prefixRange } from '../../../src/core/base/bytes.ts'
import { recordIn } from '../../../src/core/block/key-operations.ts'
import type { Compatibility } from '../../../src/core/contracts/world.ts'

async function released({ skip }: TestContext, commit = '5f4eb5b7'): Promise<typeof TransactionService> {
  const release = await cachedRelease(commit)
  if ('missing' in release) return skip(release.missing)
  return (await import(new URL('blocks/transactions/index.js', pathToFileURL(release.entry)).href))
    .TransactionService
}

test('workflows pass through 0.4, 0.5, the setting and back, and run each step once', {
  tags: 'long',
}, async (context) => {
  const Old = await released(context)
  await simulate(async (app) => {
    const ran: string[] = []
    const body = async (workflow: WorkflowContext) => {
      for (let round = 0; round < 10; round++) {
        await workflow.step('work', ({ key }) => sleep(app.world, 100).then(() => new Date(ran.push(key))))
        workflow.setState(round)
        await workflow.sleep('rest', '2s')
      }
    }
    const current = (compatibility?: '0.4' | '0.5') =>
      new TransactionService({ ...app, world: { ...app.world, compatibility } })
    const ids: string[] = []
    let flow = new Old(app).saga('flow', body)
    for (const service of [new Old(app), current(), current('0.5'), current('0.4'), new Old(app)]) {
      const isOld = service instanceof Old
      const next = service.saga('flow', body, isOld ? {} : { perKey: { concurrency: 1 } })
      for (let n = 0; n < 6; n++) {
        ids.push((await next.start(null, isOld || n % 2 === 0 ? {} : { key: 'ada' })).id)
        await sleep(app.world, 700)
        if (n === 3) await flow.close()
      }
      flow = next
    }
    await Promise.all(ids.map((id) => flow.result(id)))
    expect([ran.length, new Set(ran).size]).toEqual([300, 300])
  })
})

test('a worker of 0.4 serves a plain resume, and the others wait for its upgrade', {
  tags: 'long',
}, async (context) => {
  const Old = await released(context)
  await simulate(async (app) => {
    let [isFixed, mails] = [false, 0]
    const body = async (workflow: WorkflowContext) => {
      await workflow.step('reserve', () => {}, workflow.id === 'undone' ? { compensate() {} } : {})
      await workflow.waitFor('reply', { timeout: 10 }).catch(() => workflow.step('mail', () => ++mails))
      await workflow.step('lookup', async () => isFixed || (await Promise.reject(reject('a bug'))))
    }
    const old = new Old(app).saga('flow', body)
    for (const id of ['plain', 'undone']) await expect(old.run(null, { id })).rejects.toThrow('a bug')
    isFixed = true
    const service = new TransactionService(app)
    expect((await service.open('flow').resume('plain')).repeats).toEqual(['lookup'])
    await old.result('plain')
    await expect(service.open('flow').resume('undone', { keep: ['mail'] })).rejects.toThrow(
      'need workers of Althing 0.5',
    )
    await old.close()
    await service.open('flow', body).resume('undone', { keep: ['mail'] })
    await old.result('undone')
    expect(mails).toBe(2)
  })
})

const older = [
  ['0.5', '0.5', '3928da52'],
  ['0.5', undefined, '3928da52'],
  ['0.4', undefined, '5f4eb5b7'],
] as const

test.for(covering(older, ([release]) => release === '0.5'))(
  "a worker of %s with the setting %s, beside one with '0.6', completes every run and runs each step once",
  async ([, compatibility, commit], context) => {
    const Old = await released(context, commit)
    await simulate(async (app) => {
      const ran: string[] = []
      const workers = new Map<string, Set<string>>()
      const bodyOn = (worker: string) => async (workflow: WorkflowContext) => {
        const work = ({ key }: { readonly key: string }): void => {
          workers.set(workflow.id, (workers.get(workflow.id) ?? new Set()).add(worker))
          ran.push(key)
        }
        for (let round = 0; round < 6; round++) {
          await workflow.step('work', work, { compensate: () => ran.push('undone') })
          await workflow.sleep('rest', '1s')
        }
        return await workflow.waitFor('go')
      }
      const parts = (setting: Compatibility | undefined) => ({
        ...app,
        world: { ...app.world, compatibility: setting },
      })
      const flows = [
        new TransactionService(parts('0.6')).saga('flow', bodyOn('new'), { concurrency: 2 }),
        new Old(parts(compatibility)).saga('flow', bodyOn('old'), { concurrency: 2 }),
      ] as const
      const ids = Array.from({ length: 20 }, (_, i) => `run-${i}`)
      await Promise.all(ids.map((id, i) => flows[i % 2]!.start(null, { id })))
      await sleep(app.world, 500)
      const marked = (await app.store.range(prefixRange(keys.open))).kvs.flatMap((kv) =>
        recordIn<{ setting?: string }>(kv).setting === '0.6' ? kv.key.slice(kv.key.lastIndexOf('/') + 1) : [],
      )
      await Promise.all(ids.map((id, i) => flows[(i >> 1) % 2]!.signal(id, 'go', id)))
      expect(await Promise.all(ids.map((id) => flows[0].result(id)))).toEqual(ids)
      expect([ran.length, new Set(ran).size]).toEqual([120, 120])
      expect(marked.some((id) => workers.get(id)?.size === 2)).toBe(true)
    })
  },
)
