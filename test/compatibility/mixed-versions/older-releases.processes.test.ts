// The refusal of older releases on real servers.
import { type Althing, open } from 'althing'
import { afterAll, describe, expect, test } from 'vitest'
import { importOf, topicOf } from '../../conformance/last-release.test-support.ts'
import { killAllChildren } from '../../processes/support/child.ts'
import { eventually } from '../../processes/support/eventually.ts'
import { NodeCluster } from '../../processes/support/node-cluster.ts'
import { cachedRelease } from '../../processes/support/previous-release.ts'
import { removeScratchFolders } from '../../processes/support/scratch-folder.ts'
import { setUps, singleServer, withServers } from '../outside-servers.ts'

afterAll(() => killAllChildren().then(removeScratchFolders))

const engines = [
  ...Object.entries(setUps).map(([name, { store }]) => ({ name, ...store })),
  { name: 'a cluster', missing: undefined, start: () => NodeCluster.startInsecure(1) },
]

async function serve({ queues, compute }: Althing, label: string): Promise<void> {
  queues.open('mail').process(() => label)
  await compute.work({ tasks: { label: () => label } })
}

async function labelsOf({ queues, compute }: Althing): Promise<Set<unknown>> {
  const mail = queues.open('mail')
  const runJob = async () => await mail.result((await mail.add(1)).id)
  const runs = Array.from({ length: 6 }, () => [runJob(), compute.run('label', null)])
  return new Set(await Promise.all(runs.flat()))
}

describe.for([
  { version: '0.6.0', commit: '9cfd5c5f' },
  { version: '0.5.0', commit: '3928da52' },
])('beside $version', ({ version, commit }) => {
  for (const { name, missing, start } of engines)
    test(`workers on ${name} wait until the old ones have stopped`, {
      tags: name === 'redis' && version === '0.6.0' ? [] : ['long'],
    }, async (context) => {
      if (missing !== undefined) return context.skip(missing)
      const older = await importOf(commit, context)
      const server = await start()
      context.onTestFinished(() => server.stop())
      await using old = await older.open(server.url, singleServer)
      await serve(old, 'old')
      expect(await labelsOf(old)).toEqual(new Set(['old']))

      const refusals: string[] = []
      const log = (level: string, message: string, fields?: object): void => {
        if (level === 'warn' && message.startsWith('refusing to start work'))
          refusals.push(JSON.stringify(fields))
      }
      await using althing = await open(server.url, { ...singleServer, logger: { log } })
      const serving = serve(althing, 'new')
      await eventually('both workers refuse', () => refusals.length >= 2)
      for (const refusal of refusals) expect(refusal).toContain(`process ${process.pid} (${version})`)
      expect(await labelsOf(old)).toEqual(new Set(['old']))
      await old.close()
      await serving
      expect(await labelsOf(althing)).toEqual(new Set(['new']))
    })
})

/** Sends numbered work of each kind that needs no registration, and checks that each piece takes effect once, in order. */
async function sendThrough(senders: readonly Althing[], althing: Althing, round: string): Promise<void> {
  const numbers = Array.from({ length: 4 * senders.length }, (_, n) => n)
  const jobs: number[] = []
  const messages: number[] = []
  const tokens: number[] = []
  const queueOf = ({ queues }: Althing) => queues.open<number>(round, { perKey: { concurrency: 1 } })
  const listsOf = ({ actors }: Althing) =>
    actors.open(round, {
      state: { items: [] as number[] },
      methods: {
        append: (self, n: number) => self.set('items', [...self.state.items, n]),
        read: (self) => self.state.items,
      },
    })
  await using _worker = queueOf(althing).process(({ data }) => void jobs.push(data))
  const lists = listsOf(althing)
  await lists.host()
  const clients = senders.map((each) => ({
    queue: queueOf(each),
    lists: listsOf(each),
    topic: topicOf(each, round),
    locks: each.locks,
  }))
  for (const n of numbers) {
    const client = clients[n % clients.length] as (typeof clients)[number]
    await client.queue.add(n, { key: 'ada' })
    await client.lists.call('ada', 'append', n)
    await client.topic.publish(n, { key: 'ada' })
    await using lock = await client.locks.acquire(round)
    tokens.push(lock.token)
  }
  await queueOf(althing).drained()
  for await (const { data } of althing.topics.open<number>(round).read({ until: 'end' })) messages.push(data)
  const calls = await lists.call('ada', 'read', undefined)
  expect({ jobs, calls, messages }).toEqual({ jobs: numbers, calls: numbers, messages: numbers })
  expect(tokens).toEqual([...new Set(tokens)].sort((a, b) => a - b))
}

// These releases speak the same protocols as the previous one, so nothing can tell their nodes and senders from its own.
describe.for([
  { version: '0.6.0', commit: '9cfd5c5f' },
  { version: '0.5.0', commit: '3928da52' },
  { version: '0.4.0', commit: '5f4eb5b7' },
])('forgotten processes of $version lose, double and reorder nothing', ({ commit }) => {
  test('nodes and senders in a cluster', { tags: 'long' }, async (context) => {
    const release = await cachedRelease(commit)
    if ('missing' in release) return context.skip(release.missing)
    const older = await importOf(commit, context)
    const cluster = await NodeCluster.startInsecure(3, { script: release.command })
    context.onTestFinished(() => cluster.stop())
    for (const member of cluster.members) {
      await member.stop()
      member.start()
      await member.ready()
      await using old = await older.open(cluster.url, { timeout: '1m' })
      await using althing = await open(cluster.url, { timeout: '1m' })
      await sendThrough([old, althing], althing, `after-${member.id}`)
    }
  })

  for (const [name, { store, log }] of Object.entries(setUps))
    test(`senders on ${name}`, { tags: 'long' }, async (context) => {
      const missing = store.missing ?? log?.missing
      if (missing !== undefined) return context.skip(missing)
      const older = await importOf(commit, context)
      await withServers({ store, ...(log && { log }) }, async ({ store: { url } }, options) => {
        await using old = await older.open(url, options)
        await using althing = await open(url, options)
        await sendThrough([old, althing], althing, 'orders')
      })
    })
})

test('a node refuses the nodes of 0.3, which go on, and join it once they are upgraded', {
  tags: 'long',
}, async ({ skip, onTestFinished }) => {
  const release = await cachedRelease('90648135')
  if ('missing' in release) return skip(release.missing)
  const cluster = await NodeCluster.startInsecure(3, { script: release.command })
  onTestFinished(() => cluster.stop())
  const write = async (key: string, url = cluster.url) => {
    await using althing = await open(url, { timeout: '1m' })
    await althing.store.put(key, true)
    return (await althing.raw.range({ key: 'a', end: 'z' })).count
  }
  await write('before')
  const [first, second, third] = [cluster.member(1), cluster.member(2), cluster.member(3)]
  await first.stop()
  const upgraded = first.start()
  await eventually('it names the step', () =>
    /node [23] runs a release that is too old.*Upgrade from an older release/.test(upgraded.errors),
  )
  expect(await write('beside', `althing://${second.address},${third.address}`)).toBe(2)
  for (const member of [second, third]) await member.stop()
  for (const member of [second, third]) member.start()
  await Promise.all(cluster.members.map((member) => member.ready()))
  expect(await write('after')).toBe(3)
})
