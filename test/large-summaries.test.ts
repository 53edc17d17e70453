// The cheap summaries of a large store, against the scans that they replace.
import { reject } from 'althing/transactions'
import { expect, test } from 'vitest'
import { keys as computeKeys } from '../src/blocks/compute/compute-keys.ts'
import { readBacklog } from '../src/blocks/compute/read-backlog.ts'
import { CronOffice } from '../src/blocks/cron/cron-office.ts'
import { simulated, until } from '../src/blocks/streams/job-fixture.test-support.ts'
import { keys } from '../src/blocks/workflows/adapters/keys/run-keys.ts'
import { builtIndexes, indexUpkeep } from '../src/blocks/workflows/adapters/keys/state-index.ts'
import { countParked } from '../src/blocks/workflows/adapters/keys/unfinished.ts'
import { putJson } from '../src/core/block/key-operations.ts'
import { aborted, sleep } from '../src/core/block/test-bed.test-support.ts'

const times = (length: number, each: (i: number) => Promise<unknown>) =>
  Promise.all(Array.from({ length }, (_, i) => each(i)))

test('workflows are counted from the index, which each sweep repairs by one page', () =>
  simulated(async ({ workflows, store, raw, world }, another) => {
    const worker = another().workflows
    const order = worker.open('or/der', async (saga) => {
      if (saga.id === 'parked') {
        await saga.pointOfNoReturn()
        await saga.step('ship', () => Promise.reject(reject('no')))
      }
      if (saga.id === 'failing')
        await saga.step('a', () => Promise.reject(new Error('down')), { attempts: 100 })
      await saga.waitFor('never')
    })
    for (const id of ['failing', 'healthy', 'parked']) await order.start(null, { id })
    await sleep(world, 3_000)
    await worker.close()
    expect(await countParked(raw, {})).toMatchObject([{ name: 'or/der', parked: 1 }])
    const copy = async (id: string, path: string) =>
      await raw.txn({
        then: [putJson(keys.open + path, (await store.get(`${keys.open}or%2Fder/${id}`))?.value)],
      })
    for (let round = 0; round < 6; round++) await times(900, (i) => copy('healthy', `a/${round}.${i}`))
    const [quick, whole] = [
      await workflows.unfinished({ quick: true, limit: 3 }),
      await workflows.unfinished(),
    ]
    expect(quick.counts).toEqual(whole.counts)
    expect(quick.runs.map(({ id }) => id)).toEqual(['parked', 'failing', '0.0'])
    expect(await countParked(raw, {})).toEqual([{ name: 'or/der', parked: 1 }])

    // The older stored form, which has no index entry.
    await copy('parked', 'z/old')
    for (const isDone of [false, true]) {
      await indexUpkeep.sweep(raw, world.clock.wallMs(), new AbortController().signal)
      expect(await builtIndexes(raw, {})).toEqual({ hasStates: isDone, hasLists: isDone })
      expect((await workflows.unfinished({ quick: true })).counts.at(-1)?.parked).toBe(Number(isDone))
    }
  }))

test("a compute pool is described from its scheduler's report, and from no other", () =>
  simulated(async ({ compute, raw, world }) => {
    await times(1_010, (i) =>
      compute.submit('wait', i, { id: `${i}`, cpu: 1, tenant: i < 1_000 ? 'a' : 'b' }),
    )
    const expectSame = async () => {
      expect(await compute.status({ quick: true, limit: 50 })).toEqual(await compute.status({ limit: 50 }))
      expect(await compute.why('700', { quick: true })).toEqual(await compute.why('700'))
    }
    await raw.txn({
      then: [putJson(computeKeys.backlog, { token: 1, revision: 1, totals: [['a', 5]], ids: [] })],
    })
    await expectSame()
    await compute.work({
      cpu: 2,
      tasks: { wait: (_: unknown, { signal }: { signal: AbortSignal }) => aborted(signal) },
    })
    await sleep(world, 3_500)
    await expectSame()
    await compute.cancel('500')
    await sleep(world, 2_000)
    await expectSame()
    // The counts are exact before the scheduler's next report too.
    for (const change of [
      () =>
        Promise.all([compute.submit('wait', 0, { id: 'new', cpu: 1, tenant: 'c' }), compute.cancel('501')]),
      () => compute.cancel('new').then(() => raw.txn({ then: [putJson('elsewhere', 1)] })),
    ]) {
      await change()
      expect((await compute.status({ quick: true })).tenants).toEqual((await compute.status()).tenants)
    }
    await sleep(world, 21_000)
    const { revision } = await raw.range({ key: 'elsewhere' })
    await sleep(world, 11_000)
    await raw.compact(revision)
    expect(await readBacklog(raw, world, {})).toBeDefined()
    await times(20, (i) => compute.cancel(`${600 + i}`))
    await until(world, async () => (await raw.range({ key: computeKeys.backlog })).count === 0)
  }))

test('schedules are listed by pages, and the usage of a directory is exact up to its limit', () =>
  simulated(async ({ cron, files, raw, world }) => {
    for (const name of ['a', 'a b', 'c', 'd']) {
      await cron.schedule({ name, every: '1h', run: () => {} })
      await files.write(`/${name}`, 'x')
    }
    expect(await new CronOffice(raw, world).list({}, 1, 'a b')).toMatchObject([{ name: 'c' }])
    expect(await files.usage('/', { limit: 4 })).toEqual({ names: 4, bytes: 4 })
    expect(await files.usage('/', { limit: 2 })).toEqual({ names: 3, bytes: 3 })
  }))
