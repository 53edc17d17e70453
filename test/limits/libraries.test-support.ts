import { type Althing, AlthingError, count } from 'althing'
import { createMemoryCache } from 'althing/cache'
import { SessionSocket } from 'althing/client'
import { createSessionStore } from 'althing/fastify'
import { openFixedSnowflake, parseSnowflake } from 'althing/ids'
import { Membership, openDatagramTransport } from 'althing/membership'
import { ChordNode, createChordHash } from 'althing/protocols/chord'
import { LamportClock } from 'althing/protocols/clocks'
import { GrowOnlyCounter } from 'althing/protocols/crdt'
import { Session } from 'althing/shards'
import { HistoryRecorder } from 'althing/testing/history'
import { createKeyHash, HashRing } from 'althing/traffic'
import { clientSecretOf } from 'althing/world'
import { WebSocket } from 'ws'
import { checkNatsOptions } from '../../src/engines/nats/nats-options.ts'
import { parseS3Url } from '../../src/blocks/files/adapters/s3/s3-options.ts'
import { nothing, pass, simulated } from './fixtures.test-support.ts'
import {
  inTurn,
  invalid,
  KiB,
  limit,
  names,
  never,
  overloaded,
  table,
  text,
  tooLarge,
  upTo,
} from './limit.test-support.ts'

const plain = table(nothing, [
  limit("characters of a clock's name", { max: 256 }, invalid('1..256'), (_, n) => new LamportClock(text(n))),
  limit("characters of a clock's name", { min: 1 }, invalid('1..256'), (_, n) => new LamportClock(text(n))),
  limit(
    "characters of a replica's name",
    { max: 256 },
    invalid('1..256'),
    (_, n) => new GrowOnlyCounter(text(n)),
  ),
  limit(
    "characters of a replica's name",
    { min: 1 },
    invalid('1..256'),
    (_, n) => new GrowOnlyCounter(text(n)),
  ),
  limit("bits of a replica's count", { max: 128 }, invalid('2^128'), (_, n) =>
    new GrowOnlyCounter('a').increment(2n ** BigInt(n) - 1n),
  ),
  limit(
    'successors in Chord',
    { max: 256 },
    invalid('successorsMax'),
    async (_, n) =>
      new ChordNode({ self: { id: 1, address: 'a' }, successorsMax: n }, await createChordHash(), 0),
  ),
  limit('members of a ring', { max: 2 ** 20, isCostly: true }, invalid('members'), async (_, n) => {
    const ring = new HashRing(await createKeyHash(), { virtualNodes: 1 })
    for (const name of names(n)) ring.add(name)
  }),
  limit(
    "characters of a session's token",
    { max: 16_384 },
    invalid('token'),
    (_, n) => new Session(`1${'~a-1'.repeat(4_094)}~b-`.padEnd(n, '1')),
  ),
  limit('secrets of a cluster', { max: 4 }, invalid('1 to 4 secrets'), (_, n) =>
    clientSecretOf(
      names(n)
        .map((name) => name + text(32))
        .join('\n'),
    ),
  ),
  limit("characters of a metric's name", { max: 100 }, invalid('name is'), (_, n) => count(text(n))),
  limit("characters of a label's name", { max: 100 }, invalid('name of a label'), (_, n) =>
    count('a', 1, { [text(n)]: 1 }),
  ),
  limit('calls of a history', { max: 1_000_000, isCostly: true }, overloaded('1000000 calls'), (_, n) => {
    const recorder = new HistoryRecorder({ monotonicMs: () => 0 })
    for (let i = 0; i < n; i++) recorder.call('a', 'read').ok()
  }),
  // To open these two engines would need their servers.
  limit('replicas on NATS', { max: 5, step: 2 }, invalid('replicas'), (_, n) =>
    checkNatsOptions({ url: `nats://127.0.0.1?replicas=${n}` }),
  ),
  limit('bytes of a prefix on S3', { max: 512 }, invalid('512 bytes'), (_, n) =>
    parseS3Url(`s3://bucket/${text(n - 1)}/`),
  ),
])

const member = async ({ world }: Althing, id: string, tags = {}) =>
  new Membership(
    { world, transport: await openDatagramTransport(world, { listen: 'app:7946', secret: text(32) }) },
    { id, tags },
  )

const timed = table(simulated, [
  limit("bytes of a member's id", { max: 128 }, invalid('128'), (app, n) => member(app, text(n))),
  limit("bytes of a member's tags", { max: 400 }, invalid('400'), (app, n) =>
    member(app, 'a', { a: text(n - 1) }),
  ),
  limit('maxEntries of a memory cache', { max: 16_777_215 }, invalid('maxEntries'), ({ world }, n) =>
    createMemoryCache({ world, maxEntries: n }),
  ),
  limit('snowflake ids of a millisecond', { max: 4_096 }, 'cut', async ({ world }, n) => {
    const ids = await openFixedSnowflake({ world, worker: 1 })
    const times: number[] = []
    await inTurn(n, async () => times.push(parseSnowflake(await ids.nextAsync()).time))
    return times.filter((ms) => ms === times[0]).length
  }),
  limit('ms of a shared rate limit', { min: 1_000 }, invalid('limit.every'), ({ resilience }, n) =>
    resilience.limit('a', { calls: 1, every: n, shared: true }),
  ),
  limit('saved retries', { max: 100 }, 'cut', async ({ world, resilience }, n) => {
    const policy = resilience.policy('a', { retry: { attempts: 2 } })
    await pass(world, 60_000)
    let attempts = 0
    const failing = () =>
      Promise.reject(new AlthingError('unavailable', `attempt ${++attempts}`, { outcome: 'none' }))
    await Promise.allSettled(upTo(n).map(() => policy.run(failing)))
    return attempts - n
  }),
  limit('messages sent without a connection', { max: 1_000 }, overloaded('1000'), ({ world }, n) => {
    const socket = new SessionSocket(never, { WebSocket }, world)
    for (const i of upTo(n)) socket.send(i)
  }),
  // The time of expiry counts too.
  limit(
    'bytes of a web session',
    { max: 64 * KiB, step: 100 },
    tooLarge('the limit is 65536'),
    (althing, n) => {
      const sessions = createSessionStore({ althing })
      const session = { cookie: {}, a: text(n - 100) }
      return new Promise<void>((resolve, reject) =>
        sessions.set('a', session, (error) => (error ? reject(error) : resolve())),
      )
    },
  ),
])

export const libraries = [plain, timed]
