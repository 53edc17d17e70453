import { inspect } from 'node:util'
import { describe, expect, test } from 'vitest'
import { type EtcdEvent, type Method, methods } from '../../../src/engines/etcd/messages.ts'
import { DoorBed } from '../../../src/compat/endpoints/door-bed.test-support.ts'
import { WireClient } from '../../../src/compat/etcd/wire-client.test-support.ts'
import { SeededRandom } from '../../../src/testing/world/seeded-random.ts'
import { EtcdServers, etcdUnavailable, quickElections } from '../../engines/servers/etcd-servers.ts'
import { leaseIds, RandomRequests } from './random-requests.ts'

const [seed, steps] = [
  Number(process.env['ETCD_DOOR_SEED'] ?? 1),
  Number(process.env['ETCD_DOOR_STEPS'] ?? 800),
]
const ownFields = new Set(['clusterId', 'memberId', 'raftTerm'])

/** Without what names the server. */
function essence(value: unknown, without: ReadonlySet<string> = ownFields): unknown {
  if (Array.isArray(value)) return value.map((item) => essence(item, without))
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return value
  const fields = Object.entries(value).filter(([name]) => !without.has(name))
  return Object.fromEntries(fields.map(([name, item]) => [name, essence(item, without)]))
}

/** A real etcd and the door, kept at the same revision. */
class Twins {
  readonly outcomes = new Set<string>()
  readonly etcd: WireClient
  readonly door: WireClient

  constructor(etcd: WireClient, door: WireClient) {
    this.etcd = etcd
    this.door = door
  }

  async both<Request, Response>(
    method: Method<Request, Response>,
    request: NoInfer<Request>,
    without = ownFields,
  ): Promise<void> {
    const ours = await this.door.outcome(method, request)
    this.outcomes.add(typeof ours === 'string' ? ours : 'ok')
    // Refused before any change, as the page says.
    if (typeof ours === 'string' && ours.includes('a new key in its range')) return
    const theirs = await this.etcd.outcome(method, request)
    expect(essence(ours, without), `${method.path} ${inspect(request, { depth: null })}`).toEqual(
      essence(theirs, without),
    )
  }

  /** Lease ids that clients choose take revisions at the door. Returns the revision of both. */
  async align(): Promise<number> {
    const revisionOf = async (client: WireClient): Promise<number> =>
      (await client.call(methods.range, { key: 'a' })).header?.revision ?? 0
    const revision = await revisionOf(this.door)
    while ((await revisionOf(this.etcd)) < revision) await this.etcd.call(methods.put, { key: '\u0001' })
    return revision
  }
}

function step(twins: Twins, requests: RandomRequests): Promise<void> {
  const { random } = requests
  const id = random.pick(leaseIds)
  const withoutHeader = new Set(['header'])
  if (random.chance(0.04)) return twins.both(methods.leaseGrant, { id, ttl: 3_600 }, withoutHeader)
  if (random.chance(0.02)) return twins.both(methods.leaseRevoke, { id }, withoutHeader)
  if (random.chance(0.02)) return twins.both(methods.leaseTimeToLive, { id }, new Set(['header', 'ttl']))
  if (random.chance(0.02)) return twins.both(methods.compact, { revision: requests.nearRevision() })
  if (random.chance(0.03)) return twins.both(methods.deleteRange, requests.deletion(true))
  if (random.chance(0.3)) return twins.both(methods.put, requests.put(random.pick(['lease', 'key', 'none'])))
  return random.chance(0.4)
    ? twins.both(methods.range, requests.range())
    : twins.both(methods.txn, requests.txn())
}

/** All events from now until the key `end` is put. Those of one revision are sorted by key, which etcd leaves in the order of the operations. */
async function follow(client: WireClient): Promise<{ readonly events: Promise<EtcdEvent[]> }> {
  const stream = client.stream(methods.watch)
  stream.send({ create: { key: 'a', rangeEnd: '\u0000', prevKv: true } })
  await stream.next()
  const gather = async (): Promise<EtcdEvent[]> => {
    const all: EtcdEvent[] = []
    while (all.at(-1)?.kv?.key !== 'end') all.push(...(await stream.next()).events)
    const place = ({ kv }: EtcdEvent): string => `${String(kv?.modRevision).padStart(9)}${kv?.key}`
    return all.sort((a, b) => (place(a) < place(b) ? -1 : 1))
  }
  const events = gather()
  events.catch(() => undefined)
  return { events }
}

describe.skipIf(etcdUnavailable() !== undefined)('the etcd door and a real etcd', () => {
  test(`give random requests the same replies, errors and events (seed ${seed})`, async () => {
    const servers = await EtcdServers.start({ members: 1, flags: quickElections })
    await using _stop = { [Symbol.asyncDispose]: () => servers.stop() }
    await using bed = await DoorBed.open({ doors: ['etcd'] })
    using etcd = new WireClient(servers.addresses[0] as string)
    using door = new WireClient(bed.address('etcd'))
    const twins = new Twins(etcd, door)
    const requests = new RandomRequests(new SeededRandom(seed))
    const [theirs, ours] = [await follow(etcd), await follow(door)]
    for (let done = 0; done < steps; done++) {
      requests.revision = await twins.align()
      await step(twins, requests)
    }
    await twins.align()
    await twins.both(methods.put, { key: 'end' })
    // etcd looks the previous version up when it sends, and a compaction may have come first.
    const expected = await theirs.events
    const events = (await ours.events).map((event, at) =>
      expected[at]?.prevKv === undefined ? { ...event, prevKv: undefined } : event,
    )
    expect(events).toEqual(expected)
    expect(twins.outcomes.size).toBeGreaterThan(8)
  })
})
