import type { Althing } from 'althing'
import {
  ConfigService,
  fenceHeaders,
  openElector,
  ProcessFenceMemory,
  type RegisterOptions,
} from 'althing/coordination'
import { expect } from 'vitest'
import { clientIn, contended, pass, simulated, waiting } from './fixtures.test-support.ts'
import {
  atOnce,
  bytes,
  inTurn,
  invalid,
  json,
  limit,
  MiB,
  names,
  overloaded,
  record,
  refused,
  table,
  text,
  tooLarge,
  upTo,
} from './limit.test-support.ts'

const locks = table(simulated, [
  limit("ms of a lock's ttl", { min: 100 }, invalid('ttl'), ({ locks }, n) => locks.acquire('a', { ttl: n })),
  limit("days of a lock's ttl", { max: 365 }, invalid('ttl'), ({ locks }, n) =>
    locks.acquire('a', { ttl: `${n}d` }),
  ),
  limit('names of a multi-lock', { max: 32 }, invalid('names'), ({ locks }, n) => locks.acquireAll(names(n))),
  limit(
    'waiters of a lock',
    { max: 1_000, isCostly: true },
    overloaded('wait'),
    async ({ world, locks }, n) => {
      await locks.acquire('a')
      await waiting(world, n, () => locks.acquire('a'))
    },
  ),
  limit(
    'waiters of a semaphore',
    { max: 1_000, isCostly: true },
    overloaded('wait'),
    async ({ world, semaphores }, n) => {
      await semaphores.acquire('a', { limit: 1 })
      await waiting(world, n, () => semaphores.acquire('a', { limit: 1 }))
    },
  ),
  limit('leases of a client', { max: 4_096, isCostly: true }, overloaded('maxLeases'), ({ locks }, n) =>
    inTurn(n, (i) => locks.acquire(`${i}`), 500),
  ),
  limit('permits of a semaphore', { max: 1_000_000 }, invalid('permits'), ({ semaphores }, n) =>
    semaphores.acquire('a', { limit: n, permits: n }),
  ),
  limit('limit of a semaphore', { max: 1_000_000 }, invalid('limit'), ({ semaphores }, n) =>
    semaphores.acquire('a', { limit: n }),
  ),
  limit('holders that a guard is shown', { max: 512 }, invalid('512'), (_, n) =>
    fenceHeaders({ token: 1, kind: 'member', asOf: n, live: upTo(n) }),
  ),
  limit('resources of an HTTP guard', { max: 100_000 }, overloaded('resources'), (_, n) => {
    const memory = new ProcessFenceMemory()
    for (const resource of names(n)) memory.admit(resource, { token: 1 })
  }),
  limit("characters of a candidate's value", { max: 65_536 }, invalid('value'), ({ elections }, n) =>
    elections.campaign('a', { value: text(n) }),
  ),
  limit('members of an elector', { max: 100 }, invalid('members'), ({ world }, n) => {
    const members = upTo(n).map((id) => ({ id, address: `app:${7_000 + id}` }))
    return openElector({ algorithm: 'bully', world, election: 'a', id: 1, members })
  }),
])

const primitives = table(simulated, [
  limit('parties of a barrier', { max: 100 }, invalid('parties'), async ({ barriers }, n) => {
    const passages = await atOnce(n, () => barriers.wait('a', { parties: n }))
    expect(new Set(passages.map(({ index }) => index)).size).toBe(n)
  }),
  limit('parties of a barrier', { min: 1 }, invalid('parties'), ({ barriers }, n) =>
    barriers.wait('a', { parties: n }),
  ),
  limit('count of a latch', { max: 1_000_000_000 }, invalid('count'), ({ latches }, n) =>
    latches.create('a', n),
  ),
  // The first addition is in flight at once.
  limit('additions that wait', { max: 10_000 }, overloaded('additions'), ({ counters }, n) =>
    atOnce(n + 1, () => counters.add('a')),
  ),
  limit('tries of an addition', { max: 100 }, refused('conflict', '100 attempts'), ({ world, counters }, n) =>
    contended(world, n - 1, () => counters.add('a')).counters.add('a'),
  ),
  limit('bytes of an atomic value', { max: MiB }, tooLarge('1048576'), ({ atomics }, n) =>
    atomics.value('a').set(json(n)),
  ),
])

const by = { author: 'ada' }
const nested = (levels: number): unknown => (levels === 0 ? 1 : [nested(levels - 1)])
const keepVersions = ({ raw, world }: Althing, maxHistory: number) =>
  new ConfigService({ store: raw, world, maxHistory })

const config = table(simulated, [
  limit("characters of a setting's name", { max: 128 }, invalid('128'), ({ config }, n) =>
    config.set('a', { [text(n)]: 1 }, by),
  ),
  limit('levels of a setting', { max: 32 }, invalid('32'), ({ config }, n) =>
    config.set('a', { a: nested(n) }, by),
  ),
  limit('whole number in a setting', { max: 2 ** 53 - 1 }, invalid('9007199254740992'), ({ config }, n) =>
    config.set('a', { a: n }, by),
  ),
  // The version's own fields count too.
  limit('characters of a version', { max: 262_144, step: 144 }, tooLarge('262144'), ({ config }, n) =>
    config.set('a', { a: text(n - 144) }, by),
  ),
  limit('characters of a schema', { max: 65_536 }, invalid('65536'), ({ config }, n) =>
    config.setSchema('a', { title: text(n - '{"title":""}'.length) }, by),
  ),
  limit('versions in a history', { max: 1_000 }, invalid('maxHistory'), keepVersions),
  limit('versions in a history', { min: 2 }, invalid('maxHistory'), keepVersions),
  limit(
    'instances with own settings',
    { max: 1_000, isCostly: true },
    tooLarge('1001 instances'),
    ({ config }, n) => inTurn(n, (i) => config.set('a', { a: 1 }, { ...by, instance: `${i}` })),
  ),
  limit('kept steps of a release', { max: 50 }, 'cut', async ({ config }, n) => {
    await config.set('a', { a: 0 }, by)
    await config.set('a', { a: 1 }, { ...by, release: { share: 1 } })
    await inTurn(n - 2, (i) => config.release('a', { share: 1 + i }, by))
    await config.promote('a', by)
    return (await config.history('a', { limit: 1 }))[0]?.steps.length
  }),
])

const cron = table(simulated, [
  limit('records of a schedule', { max: 1_000 }, invalid('maxHistory'), ({ cron }, n) =>
    cron.schedule({ name: 'a', every: '1d', maxHistory: n, run: () => {} }),
  ),
  limit('counted missed times', { max: 100 + 1 }, 'cut', async ({ world, cron }, n) => {
    const schedule = { name: 'a', every: '2s', startWithin: 100, missed: 'skip', run: () => {} } as const
    await pass(world, 3_000 - (world.clock.wallMs() % 2_000))
    const earlier = clientIn(world)
    await earlier.cron.schedule(schedule)
    await earlier.close()
    await pass(world, n * 2_000)
    await cron.schedule(schedule)
    await pass(world, 5_000)
    return Math.max(...(await cron.history('a')).map(({ count }) => count))
  }),
  limit("characters of a run's result", { max: 1_000 }, 'cut', async ({ world, cron }, n) => {
    await cron.schedule({ name: 'a', every: '365d', run: () => text(n) })
    await cron.runNow('a')
    await pass(world, 5_000)
    return (await cron.history('a'))[0]?.result?.length
  }),
])

const register = ({ discovery }: Althing, options: Partial<RegisterOptions>) =>
  discovery.register({ service: 'api', address: 'api:80', ...options })

const discovery = table(simulated, [
  limit("characters of an instance's id", { max: 128 }, invalid('id is'), (app, n) =>
    register(app, { id: text(n) }),
  ),
  limit("characters of an instance's id", { min: 1 }, invalid('id is'), (app, n) =>
    register(app, { id: text(n) }),
  ),
  limit('entries of metadata', { max: 64 }, invalid('metadata'), (app, n) =>
    register(app, { metadata: record(n, '') }),
  ),
  limit('characters of metadata', { max: 4_096 }, invalid('metadata'), (app, n) =>
    register(app, { metadata: { a: text(n - 1) } }),
  ),
  limit('weight of an instance', { max: 10_000 }, invalid('weight'), (app, n) =>
    register(app, { weight: n }),
  ),
])

const tree = table(simulated, [
  limit('names in a tree path', { max: 1_000 }, invalid('1000 names'), ({ tree }, n) =>
    tree.exists('/a'.repeat(n)),
  ),
  limit('bytes of a tree path', { max: 4_000 }, invalid('4000 bytes'), ({ tree }, n) =>
    tree.create(`/${text(n - 1)}`),
  ),
  limit('bytes of a tree node', { max: MiB - 1 }, tooLarge('at most 1048576'), ({ tree }, n) =>
    tree.create('/a', bytes(n)),
  ),
  limit('creations in a multi', { max: 63 }, tooLarge('128'), async ({ tree }, n) => {
    await tree.create('/a')
    await tree.multi(names(n).map((name) => ({ op: 'create', path: `/a/${name}` })))
  }),
  limit(
    'tries of a sequential creation',
    { max: 200, isCostly: true },
    refused('conflict', '200 attempts'),
    (app, n) => {
      const create = ({ tree }: Althing) => tree.create('/a', bytes(0), { sequential: true })
      return create(contended(app.world, n - 1, () => create(app)))
    },
  ),
])

export const coordination = [locks, primitives, config, cron, discovery, tree]
