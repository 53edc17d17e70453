// What a user learns from one block holds for all of them. A new block does not compile until it has a row here.
import { channel } from 'node:diagnostics_channel'
import { type Althing, isAlthingError, open } from 'althing'
import type { Flow } from 'althing/streams'
import { describe, expect, onTestFinished, test } from 'vitest'
import type { BlockName } from '../src/blocks/services.ts'
import { auditWrites } from '../src/programs/inventory/declared-writes.test-support.ts'

type Call = { readonly signal?: AbortSignal }

interface Row {
  /** The call that a user makes first. */
  use(althing: Althing, name: string, call: Call): unknown
  /** Everything that it hands out and that must be given up. */
  handles?(althing: Althing): readonly unknown[]
  /** Its first call does not wait, so it takes no signal. */
  readonly isImmediate?: true
}

const nothing = () => undefined
const chat = { state: () => 0, receive: nothing }
const idle = { state: {}, methods: { nothing } }
const nightly = { schedule: '0 3 * * *', run: nothing }
const address = '127.0.0.1:1'

const copying =
  ({ topics }: Althing) =>
  (flow: Flow) =>
    flow.from(topics.open('from')).to(topics.open('to'))

const rows: Record<BlockName, Row> = {
  actors: {
    use: ({ actors }, name, call) => actors.open(name, idle).host(call),
    handles: ({ actors }) => [actors.open('a', idle), actors.open('b', idle).host()],
  },
  atomics: { use: ({ atomics }, name, call) => atomics.value(name).set(1, call) },
  barriers: {
    use: ({ barriers }, name, call) => barriers.wait(name, { parties: 1, ...call }),
    handles: ({ barriers }) => [barriers.enter('a', { parties: 1 })],
  },
  bus: {
    use: ({ bus }, name, call) => bus.publish(name, 1, call),
    handles: ({ bus }) => [bus.subscribe('a', nothing), bus.reply('a', nothing)],
  },
  caches: {
    use: ({ caches }, name, call) => caches.open(name).set('key', 1, call),
    handles: ({ caches }) => [caches.open('a')],
  },
  calls: { use: ({ calls }, name) => calls.to(name), isImmediate: true },
  compute: {
    use: ({ compute }, name, call) => compute.submit(name, 1, call),
    handles: ({ compute }) => [compute.work({ tasks: { nothing } })],
  },
  config: {
    use: ({ config }, name, call) => config.set(name, { pool: 1 }, { author: 'ada', ...call }),
    handles: ({ config }) => [config.open('a')],
  },
  counters: { use: ({ counters }, name, call) => counters.add(name, 1, call) },
  cron: {
    use: ({ cron }, name, call) => cron.schedule({ name, ...nightly, ...call }),
    handles: ({ cron }) => [cron.schedule({ name: 'a', ...nightly })],
  },
  discovery: {
    use: ({ discovery }, service, call) => discovery.register({ service, address, ...call }),
    handles: ({ discovery }) => [
      discovery.register({ service: 'a', address }),
      discovery.watch('a'),
      discovery.balancer('a'),
    ],
  },
  elections: {
    use: ({ elections }, name, call) => elections.campaign(name, call),
    handles: ({ elections }) => [elections.campaign('a')],
  },
  files: {
    use: ({ files }, name, call) => files.write(name === 'good' ? '/good' : name, 'text', call),
    handles: ({ files }) => [files.openWriter('/a')],
  },
  ids: {
    use: ({ ids }, name, call) => ids.snowflake(name, call),
    handles: ({ ids }) => [ids.snowflake('a'), ids.segment('b')],
  },
  latches: { use: ({ latches }, name, call) => latches.create(name, 1, call) },
  locks: {
    use: ({ locks }, name, call) => locks.acquire(name, call),
    handles: ({ locks }) => [locks.acquire('a'), locks.acquireAll(['b', 'c'])],
  },
  queues: {
    use: ({ queues }, name, call) => queues.open(name).add(1, call),
    handles: ({ queues }) => [queues.open('a'), queues.open('b').process(nothing)],
  },
  resilience: { use: ({ resilience }, name, call) => resilience.policy(name, {}).run(nothing, call) },
  semaphores: {
    use: ({ semaphores }, name, call) => semaphores.acquire(name, { limit: 1, ...call }),
    handles: ({ semaphores }) => [semaphores.acquire('a', { limit: 1 })],
  },
  sessions: {
    use: ({ sessions }, name) => sessions.open(name, chat),
    handles: ({ sessions }) => [sessions.open('a', chat)],
    isImmediate: true,
  },
  shards: {
    // Only a cluster has shards.
    use: ({ shards }, name, call) =>
      shards.describe(name, call).catch((error: unknown) => {
        if (!isAlthingError(error, 'missing-guarantee')) throw error
      }),
  },
  streams: {
    use: (althing, name, call) => althing.streams.run(name, copying(althing), call),
    handles: (althing) => [althing.streams.run('a', copying(althing))],
  },
  topics: {
    use: ({ topics }, name, call) => topics.open(name).publish(1, call),
    handles: ({ topics }) => [topics.open('a').consume('b')],
  },
  transactions: {
    use: ({ transactions }, name, call) => transactions.open(name).start(1, call),
    handles: ({ transactions }) => [
      transactions.standIn('a', { a: transactions.storeParticipant({ prepare: nothing }) }),
    ],
  },
  tree: {
    use: ({ tree }, name, call) => tree.create(name === 'good' ? '/good' : name, undefined, call),
    handles: ({ tree }) => [tree.session()],
  },
}

async function opened() {
  const althing = await open('memory:', { accept: ['durable'] })
  onTestFinished(() => althing.close())
  return althing
}

describe.each(Object.keys(rows) as BlockName[])('%s', (block) => {
  const row = rows[block]
  const use = async (althing: Althing, name: unknown = 'good', call: Call = {}) =>
    void (await row.use(althing, name as string, call))

  test('refuses a bad name, and says which field it is', async () => {
    const althing = await opened()
    for (const name of ['', null, 7, 'a\nb'])
      await expect(use(althing, name), String(name)).rejects.toMatchObject({
        code: 'invalid-argument',
        details: { field: expect.any(String) },
      })
  })

  test('publishes its calls, and keeps its keys below /althing/', async () => {
    const names: string[] = []
    const listener = (message: unknown) => void names.push((message as { name: string }).name)
    const operations = channel('althing.operations')
    operations.subscribe(listener)
    onTestFinished(() => operations.unsubscribe(listener))
    const althing = await opened()
    await use(althing)
    expect(names).toContainEqual(expect.stringContaining(`althing.${block}.`))
    const { kvs } = await althing.raw.range({ key: '\0', end: null })
    expect(kvs.filter(({ key }) => !key.startsWith('/althing/'))).toEqual([])
  })

  test('writes only what the inventory declares', async () => {
    const { owners, problems } = auditWrites()
    const althing = await opened()
    await use(althing)
    await Promise.all(row.handles?.(althing) ?? [])
    expect([...problems]).toEqual([])
    expect(owners).not.toContain('user')
  })

  test('fails with `closed` after it was closed', async () => {
    const althing = await opened()
    await althing[block].close()
    await expect(use(althing)).rejects.toMatchObject({ code: 'closed' })
  })

  test('fails with `closed` when it is first used after the program has closed', async () => {
    const althing = await opened()
    await althing.close()
    await expect(use(althing)).rejects.toMatchObject({ code: 'closed' })
  })

  if (row.isImmediate === undefined)
    test('fails with `aborted` when the signal has fired', async () => {
      await expect(use(await opened(), 'good', { signal: AbortSignal.abort() })).rejects.toMatchObject({
        code: 'aborted',
      })
    })

  if (row.handles !== undefined)
    test('hands out things that `await using` gives up, also twice', async () => {
      const giveUp = async (handle: unknown) => {
        await using _first = handle as AsyncDisposable
        await using _again = handle as AsyncDisposable
      }
      for (const handle of await Promise.all(row.handles?.(await opened()) ?? []))
        await expect(giveUp(handle)).resolves.toBeUndefined()
    })
})
