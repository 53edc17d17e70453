import { expect, test } from 'vitest'
import { openLocalStore } from '../../blocks/open-stores.ts'
import { version } from '../base/version.ts'
import type { Store } from '../contracts/store.ts'
import { putJson } from './key-operations.ts'
import { isTooOld, untilOlderProcessesLeave } from './older-processes.ts'
import { simulate, sleep } from './test-bed.test-support.ts'

const { signal } = new AbortController()

async function register(store: Store, key: string, record: object): Promise<void> {
  const { lease } = await store.grantLease({ ttlMs: 10_000 })
  await store.txn({ then: [putJson(key, record, lease)] })
}

test.each([
  ['2.10.1', ['2.9.0', '2.10.0', '2.11.0', '3.0.0'], ['2.8.9', '1.20.0', undefined]],
  ['2.0.0', ['1.20.0', '2.0.0'], ['0.20.0', null]],
])('%s runs beside the previous release and later ones', (own, accepted, refused) => {
  expect([...accepted, ...refused].filter((reported) => isTooOld(reported, own))).toEqual(refused)
})

test('only a leased record of an older process under the prefix makes a worker wait', () =>
  simulate(async ({ store, world }) => {
    await register(store, 'members/current', { program: 'current', althing: version })
    await register(store, 'others/old', { program: 'old' })
    await store.txn({ then: [putJson('members/unleased', {})] })
    const hasLeft = { members: false, others: false }
    for (const name of ['members', 'others'] as const)
      void untilOlderProcessesLeave({ store, world }, `${name}/`, signal).then(() => (hasLeft[name] = true))
    await sleep(world, 5_000)
    expect(hasLeft).toEqual({ members: true, others: false })
    await sleep(world, 10_000)
    expect(hasLeft.others).toBe(true)
  }))

test("a folder's records of dead processes delay nothing", () =>
  simulate(async ({ world }) => {
    const store = await openLocalStore({ world, directory: 'store' })
    await register(store, 'members/old', { program: 'old' })
    await untilOlderProcessesLeave({ store, world }, 'members/', signal)
    expect((await store.range({ key: 'members/old' })).count).toBe(1)
  }))
