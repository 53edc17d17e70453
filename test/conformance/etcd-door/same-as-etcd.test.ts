import { inspect } from 'node:util'
import { describe, expect, test } from 'vitest'
import { type EtcdEvent, type Method, methods } from '../../../src/engines/etcd/messages.ts'
import { EndpointFixture } from '../../../src/interop/endpoints/endpoint-fixture.test-support.ts'
import { jsonMethods } from '../../../src/interop/etcd/gateway/json-gateway.ts'
import { WireClient } from '../../../src/interop/etcd/wire-client.test-support.ts'
import { SeededRandom } from '../../../src/testing/world/seeded-random.ts'
import { EtcdServers, etcdUnavailable, quickElections } from '../../engines/servers/etcd-servers.ts'
import { effort } from '../../levels/level.ts'
import { leaseIds, RandomRequests } from './random-requests.ts'

const [seed, steps] = [
  Number(process.env['ETCD_DOOR_SEED'] ?? 1),
  Number(process.env['ETCD_DOOR_STEPS'] ?? effort(150, 800)),
]
const ownFields = new Set(['clusterId', 'memberId', 'raftTerm', 'cluster_id', 'member_id', 'raft_term'])

/** Without what names the server. */
function essence(value: unknown, without: ReadonlySet<string> = ownFields): unknown {
  if (Array.isArray(value)) return value.map((item) => essence(item, without))
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return value
  const fields = Object.entries(value).filter(([name]) => !without.has(name))
  return Object.fromEntries(fields.map(([name, item]) => [name, essence(item, without)]))
}

/** The same calls through the JSON gateway. */
class JsonClient {
  readonly #address: string

  constructor(address: string) {
    this.#address = address
  }

  /** The response, or the refusal with its status. */
  async outcome<Request>(method: Method<Request, unknown>, request: Request): Promise<unknown> {
    const [path, known] = [...jsonMethods].find(([, each]) => each.path === method.path) ?? []
    const body = JSON.stringify(known?.request.decode(method.encode(request)))
    const response = await fetch(`http://${this.#address}/v3/${path}`, { method: 'POST', body })
    return response.ok ? await response.json() : `${response.status} ${await response.text()}`
  }
}

type Caller = Pick<JsonClient, 'outcome'>

/** A real etcd and the door, kept at the same revision. */
class Twins {
  readonly outcomes = new Set<string>()
  readonly etcd: WireClient
  readonly door: WireClient

  readonly #callers: readonly [etcd: Caller, endpoint: Caller]

  constructor(etcd: WireClient, endpoint: WireClient, callers: readonly [Caller, Caller] = [etcd, endpoint]) {
    this.#callers = callers
    this.etcd = etcd
    this.door = endpoint
  }

  async both<Request, Response>(
    method: Method<Request, Response>,
    request: NoInfer<Request>,
    without = ownFields,
  ): Promise<void> {
    const ours = await this.#callers[1].outcome(method, request)
    this.outcomes.add(typeof ours === 'string' ? ours : 'ok')
    // Refused before any change, as the page says.
    if (typeof ours === 'string' && ours.includes('a newly created key could change')) return
    const theirs = await this.#callers[0].outcome(method, request)
    expect(
      essence(ours, without),
      `${method.path} ${inspect(request, { depth: null, maxArrayLength: 10 })}`,
    ).toEqual(essence(theirs, without))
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
  if (random.chance(0.02))
    return twins.both(methods.leaseTimeToLive, { id }, new Set(['header', 'ttl', 'TTL']))
  if (random.chance(0.02)) return twins.both(methods.compact, { revision: requests.nearRevision() })
  if (random.chance(0.03)) return twins.both(methods.deleteRange, requests.deletion(true))
  if (random.chance(0.3)) return twins.both(methods.put, requests.put(random.pick(['lease', 'key', 'none'])))
  return random.chance(0.4)
    ? twins.both(methods.range, requests.range())
    : twins.both(methods.txn, requests.txn())
}

/** On both sides of etcd's default limits. The keys are outside the watch. */
async function atLimits(twins: Twins): Promise<void> {
  for (const bytes of [1_572_800, 1_572_900, 2_097_200])
    await twins.both(methods.put, { key: 'A', value: new Uint8Array(bytes) })
  await twins.both(methods.txn, { compare: [{ key: 'A', target: 3, value: new Uint8Array(1_600_000) }] })
  await twins.both(methods.txn, { success: [{ put: { key: 'A', ignoreValue: true } }] })
  const puts = (length: number, stem: string) =>
    Array.from({ length }, (_, i) => ({ put: { key: `${stem}${i}` } }))
  for (const length of [128, 129]) await twins.both(methods.txn, { success: puts(length, 'B') })
  for (const length of [126, 127])
    await twins.both(methods.txn, {
      success: ['C', 'D'].map((stem) => ({ txn: { success: puts(length, stem) } })),
    })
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
  test.each(['gRPC', 'JSON'])(
    `give random requests in %s the same replies, errors and events (seed ${seed})`,
    async (form) => {
      const servers = await EtcdServers.start({ members: 1, flags: quickElections })
      await using _stop = { [Symbol.asyncDispose]: () => servers.stop() }
      await using bed = await EndpointFixture.open({ endpoints: ['etcd'] })
      using etcd = new WireClient(servers.addresses[0] as string)
      using endpoint = new WireClient(bed.address('etcd'))
      const gateways = [
        new JsonClient(servers.addresses[0] as string),
        new JsonClient(bed.address('etcd')),
      ] as const
      const twins = new Twins(etcd, endpoint, form === 'JSON' ? gateways : undefined)
      const requests = new RandomRequests(new SeededRandom(seed))
      const [theirs, ours] = [await follow(etcd), await follow(endpoint)]
      for (let done = 0; done < steps; done++) {
        requests.revision = await twins.align()
        await step(twins, requests)
      }
      await twins.align()
      await atLimits(twins)
      await twins.both(methods.put, { key: 'end' })
      // etcd looks the previous version up when it sends, and a compaction may have come first.
      const expected = await theirs.events
      const events = (await ours.events).map((event, at) =>
        expected[at]?.prevKv === undefined ? { ...event, prevKv: undefined } : event,
      )
      expect(events).toEqual(expected)
      expect(twins.outcomes.size).toBeGreaterThan(8)
    },
  )
})
