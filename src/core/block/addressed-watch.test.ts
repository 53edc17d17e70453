import { expect, test } from 'vitest'
import { refusal } from '../contracts/errors.ts'
import type { WatchRequest } from '../contracts/store.ts'
import { AddressedWatch, type Addressee } from './addressed-watch.ts'
import { putJson } from './key-operations.ts'
import { type App, overriding, settle, simulate } from './test-bed.test-support.ts'

function fixture({ store, world }: App, failures = 0) {
  const requests: WatchRequest[] = []
  const [heard, missed, errors] = [[] as string[], [] as number[], [] as unknown[]]
  const addressee: Addressee = {
    heard: (event) => event.type === 'put' && heard.push(event.kv.key),
    missed: (revision) => missed.push(revision),
    failed: (error) => errors.push(error),
  }
  const counted = overriding(store, {
    watch(request) {
      if (requests.push(request) <= failures) throw refusal('unavailable', 'away')
      return store.watch(request)
    },
  })
  const watch = new AddressedWatch({
    store: counted,
    world,
    prefix: 'p/',
    hasFolders: true,
    failure: 'failed',
  })
  const put = (...keys: string[]) => store.txn({ then: keys.map((key) => putJson(key, 1)) })
  const watched = () => requests.filter(({ signal }) => signal?.aborted !== true).map(({ key }) => key)
  return { counted, watch, addressee, heard, missed, errors, put, watched }
}

test("a shared watch splits when most events are others', and loses or repeats none", () =>
  simulate(async (app) => {
    const { watch, addressee, heard, put, watched } = fixture(app)
    for (const address of ['p/1/', 'p/2/']) watch.add(address, addressee)
    await settle(app.world)
    for (let i = 0; i < 50; i++) await put('p/2/a', 'p/3/a')
    await settle(app.world)
    expect(watched()).toEqual(['p/'])
    heard.length = 0
    const own = Array.from({ length: 40 }, (_, i) => `p/1/${i}`)
    const others = [10, 11, 12, 13, 14].map((folder) => `p/${folder}/a`)
    const writes = own.map(
      (key, i) => new Promise((resolve) => app.world.timers.after(i / 4, () => resolve(put(key, ...others)))),
    )
    await Promise.all(writes)
    await settle(app.world)
    expect(heard).toEqual(own)
    expect(watched()).toEqual(['p/1/', 'p/2/'])
    watch.remove('p/1/', addressee)
    expect(watched()).toEqual(['p/2/'])
    watch.clear()
    expect(watched()).toEqual([])
  }))

test('an addressee learns up to which revision it must read, after a failure and when it joins late', () =>
  simulate(async (app) => {
    const { watch, addressee, missed, errors, put } = fixture(app, 1)
    const first = await put('p/1/a')
    watch.add('p/1/', addressee)
    await settle(app.world)
    const second = await put('p/2/a')
    await settle(app.world)
    watch.add('p/2/', addressee)
    expect(missed).toEqual([first.revision, second.revision])
    expect(errors).toMatchObject([{ code: 'unavailable' }])
  }))

test('all watches of a client split only as far as one limit', () =>
  simulate(async (app) => {
    const { counted: store, watch, addressee, put, watched } = fixture(app)
    const other = new AddressedWatch({ store, world: app.world, prefix: 'p/', failure: 'failed' })
    const noise = Array.from({ length: 100 }, (_, i) => `p/other/${i}`)
    for (const each of [watch, other]) for (let i = 0; i < 600; i++) each.add(`p/${i}/`, addressee)
    for (const expected of [601, 600]) {
      await settle(app.world)
      for (let i = 0; i < 7; i++) await put(...noise)
      await settle(app.world)
      expect(watched()).toHaveLength(expected)
      watch.clear()
    }
  }))
