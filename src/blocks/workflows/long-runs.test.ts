// The cost of a workflow's next event, counted in replays, jobs and keys read.
import { expect, test } from 'vitest'
import { putJson, readKeys } from '../../core/block/key-operations.ts'
import { type App, eventually, overriding, simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import type { KeyValue } from '../../core/contracts/store.ts'
import { testWorkflow } from '../../programs/testing/workflows/test-workflow.ts'
import { retryAfter } from '../queues/job-errors.ts'
import { TransactionService } from '../transactions/transaction-service.ts'
import { headIn, PagedRun } from './adapters/keys/paged-run.ts'
import type { WorkflowContext } from './engine/workflow-context.ts'
import { keys } from './adapters/keys/run-keys.ts'

const times = <T>(count: number, each: (i: number) => Promise<T>) =>
  Promise.all(Array.from({ length: count }, (_, i) => each(i)))

/** A service that notes the keys that it reads. */
function counting(app: App, read: string[]): TransactionService {
  const store = overriding(app.store, {
    async range(request, options) {
      const reply = await app.store.range(request, options)
      read.push(...reply.kvs.map(({ key }) => key))
      return reply
    },
    txn(request, options) {
      read.push(...(request.then ?? []).filter(({ op }) => op === 'range').map(({ key }) => key))
      return app.store.txn(request, options)
    },
  })
  return new TransactionService({ ...app, store })
}

const countUnder = (read: readonly string[], prefix: string) =>
  read.filter((key) => key.startsWith(prefix)).length

async function echo(saga: WorkflowContext): Promise<never> {
  for (let heard = 1; ; heard++) await (await saga.waitForUpdate('say')).reply(heard)
}

test('a long run stays on its worker, and moves when that is gone', () =>
  simulate(async (app) => {
    const replays: TransactionService[] = []
    const services = [0, 1, 2].map(() => new TransactionService(app))
    for (const service of services)
      service.open('chat', async (saga) => {
        replays.push(service)
        await times(200, () => saga.step('fill', () => 1))
        await saga.sleep('rest', '2m')
        return await echo(saga)
      })
    await sleep(app.world, 2_000)
    await services[2]?.open('chat').start(null, { id: '1' })
    await sleep(app.world, 125_000)
    for (let i = 1; i <= 6; i++) {
      expect(await services[i % 3]?.open('chat').update('1', 'say', 0, { timeout: 240 })).toBe(i)
      await sleep(app.world, 500)
    }
    expect(replays.length).toBe(1)
    await replays[0]?.close()
    expect(await new TransactionService(app).open('chat').update('1', 'say', 0, { timeout: 1_000 })).toBe(7)
  }))

test('workers that take turns read only the new pages', () =>
  simulate(async (app) => {
    const read: string[] = []
    const chats = [0, 1].map(() =>
      counting(app, read).open('chat', async (saga) => {
        for (let i = 0; i < 30; i++) await saga.step('fill', () => 'x'.repeat(2_000))
        return await echo(saga)
      }),
    )
    await chats[0]?.start(null, { id: '1' })
    for (let i = 1; i <= 12; i++) {
      await sleep(app.world, 2_000)
      if (i === 3) read.length = 0
      expect(await chats[i % 2]?.update('1', 'say')).toBe(i)
    }
    expect(countUnder(read, keys.history)).toBeLessThan(20)
  }))

test('cached pages are dropped if the stored history has taken another course', () =>
  testWorkflow(async ({ althing: { workflows, raw } }) => {
    const flow = workflows.open('flow', async (saga) => {
      for (const name of ['a', 'b']) await saga.step(name, () => 'x'.repeat(3_000))
    })
    await flow.run(null, { id: '1' })
    const [head] = await readKeys(raw, [`${keys.ended}flow/1`])
    const read = (known?: PagedRun) => PagedRun.read(raw, headIn(head as KeyValue), {}, known)
    const earlier = (await read()) as PagedRun
    const { identity, steps } = earlier.record
    const then = steps.map((step, i) =>
      putJson(`${keys.history}${identity.nonce}/0000000${i}`, { steps: [{ ...step, result: '1' }] }),
    )
    await raw.txn({ then })
    expect((await read(earlier))?.record.steps[0]?.result).toBe('1')
  }))

test.each([
  [40, 1, 0],
  [3, 250_000, 1],
])('the cache is bounded by bytes: %d runs with results of %d bytes', (runs, bytes, replays) =>
  testWorkflow(async ({ althing, sleep: skip }) => {
    let calls = 0
    const chat = althing.workflows.open('chat', async (saga) => {
      calls += 1
      await times(50, (i) => saga.step('fill', () => String(i).padEnd(bytes)))
      return await echo(saga)
    })
    for (let id = 0; id < runs; id++) await chat.start(null, { id: `${id}` }).then(() => skip('1h'))
    for (let id = runs - 1; id >= 0; id--) await chat.update(`${id}`, 'say')
    expect(calls - runs).toBe(replays)
  }),
)

test('children that end together wake their parent once', () =>
  simulate(async (app) => {
    const service = new TransactionService(app)
    const body = (saga: WorkflowContext) => times(100, (i) => saga.child('pay', service.open('child'), i))
    const first = new TransactionService(app)
    await first.open('parent', body).start(null, { id: '1' })
    await sleep(app.world, 5_000)
    await first.close()
    service.open('child', async (_, i) => i)
    await sleep(app.world, 5_000)
    const read: string[] = []
    counting(app, read).open('parent', body)
    expect(await service.open('parent').result('1')).toEqual([...Array(100).keys()])
    await sleep(app.world, 5_000)
    expect(countUnder(read, keys.cancels)).toBe(1)
  }))

test('a new signal is read without the unread ones, and none is missed', () =>
  simulate(async (app) => {
    const read: string[] = []
    const cart = counting(app, read).open('cart', (saga) => times(6, () => saga.waitFor('pay')))
    await cart.start(null, { id: '1' })
    await sleep(app.world, 1_000)
    const other = new TransactionService(app).open('cart')
    await times(60, (i) => other.signal('1', 'add', i))
    await sleep(app.world, 2_000)
    read.length = 0
    await cart.signal('1', 'pay', 1)
    await sleep(app.world, 1_000)
    expect(countUnder(read, keys.mail)).toBeLessThan(3)
    await times(2, () => cart.signal('1', 'pay', 2))
    await sleep(app.world, 1_000)
    expect(countUnder(read, keys.mail)).toBeLessThan(9)
    await Promise.all([cart, other].map((sender) => sender.signal('1', 'pay', 3)))
    await sleep(app.world, 1_000)
    expect(countUnder(read, keys.mail)).toBeLessThan(15)
    await cart.signal('1', 'pay', 4)
    await eventually(app.world, async () =>
      expect((await cart.history('1')).result).toEqual([1, 2, 2, 3, 3, 4]),
    )
  }))

test('an operator retries more failing steps than one transaction holds', () =>
  testWorkflow(async ({ althing, sleep: skip }) => {
    let isDown = true
    const mailing = althing.workflows.open('mailing', (saga) =>
      times(100, () =>
        saga.step('send', ({ heartbeat }) => {
          if (isDown) throw (heartbeat('x'.repeat(50_000)), retryAfter('1d', 'down'))
        }),
      ),
    )
    await mailing.start(null, { id: '1' })
    await skip('1m')
    isDown = false
    expect(await mailing.retry('1')).toBe(true)
    await skip('1m')
    expect((await mailing.status('1')).state).toBe('completed')
  }))
