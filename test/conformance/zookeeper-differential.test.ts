/** The same random requests to a real ZooKeeper and to our door. Every answer and every event of a recursive watch must be the same. */
import { tmpdir } from 'node:os'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { bytesFromText } from '../../src/core/base/bytes.ts'
import { EndpointFixture } from '../../src/interop/endpoints/endpoint-fixture.test-support.ts'
import { addWatchModes, type Request, type Step } from '../../src/interop/zookeeper/records.ts'
import { digestIdentity, openAcl } from '../../src/interop/zookeeper/znodes-acl.ts'
import { type WatcherEvent, ZooKeeperClient } from '../../src/interop/zookeeper/zookeeper-client.ts'
import { SeededRandom } from '../../src/testing/world/seeded-random.ts'
import { createNodeWorld } from '../../src/world/node-world.ts'
import { ZooKeeperServers, zooKeeperUnavailable } from '../engines/servers/zookeeper-servers.ts'

const world = createNodeWorld({ dataFolder: tmpdir() })
const digests = ['ann:one', 'bob:two', undefined]
const ann = digestIdentity(bytesFromText('ann:one'))
const acls = [
  [
    { perms: 31, ...ann },
    { perms: 9, scheme: 'world', id: 'anyone' },
  ],
  [{ perms: 31, scheme: 'auth', id: '' }],
  [
    { perms: 23, scheme: 'ip', id: '127.0.0.0/8' },
    { perms: 8, ...ann },
    { perms: 8, ...ann },
  ],
  [
    { perms: 31, scheme: 'ip', id: '192.0.2.1' },
    { perms: 28, ...ann },
  ],
  [{ perms: 31, scheme: 'digest', id: 'no-hash' }],
  [{ perms: 31, scheme: 'world', id: 'all' }],
  [{ perms: 31, scheme: 'ip', id: '127.0.0.1/33' }],
  [{ perms: 31, scheme: 'other', id: 'x' }],
  [],
]
const oddNames = [
  '',
  '.',
  '..',
  '...',
  'a\u0001',
  '\u0085',
  '\ue000',
  '😀',
  'a!',
  'a facts',
  '%',
  'x'.repeat(600),
]

class Requests {
  readonly #random: SeededRandom
  readonly #top: string

  constructor(seed: number, top: string) {
    this.#random = new SeededRandom(seed)
    this.#top = top
  }

  pick<T>(choices: readonly T[]): T {
    return choices[this.#random.integer(0, choices.length - 1)] as T
  }

  isOneIn(times: number): boolean {
    return this.#random.integer(1, times) === 1
  }

  next(): Request {
    const path = this.#path()
    const read = { path, watch: false }
    return this.pick<() => Request>([
      () => this.#step(path),
      () => this.#step(path),
      () => this.#creation(path),
      () => this.#multi(path),
      () => ({ op: 'setACL', body: { path, acl: this.#acl(), version: this.#version() } }),
      () => ({ op: this.pick(['getData', 'exists', 'getChildren2'] as const), body: read }),
      () => ({ op: this.pick(['getData', 'exists', 'getChildren'] as const), body: read }),
      () => ({ op: this.pick(['getACL', 'getAllChildrenNumber'] as const), body: { path } }),
      () => ({
        op: 'multiRead',
        body: [
          { op: 'getData', body: read },
          { op: 'getChildren', body: read },
        ],
      }),
      () => ({ op: 'getEphemerals', body: { prefix: this.#top } }),
    ])()
  }

  /** Mostly writes, so that they come in runs. Some name a node by the number that it may get. */
  pipeline(): Request[] {
    return Array.from({ length: this.#random.integer(2, 40) }, () => {
      const path = this.isOneIn(8)
        ? `${this.#top}/a${String(this.#random.integer(0, 60)).padStart(10, '0')}`
        : this.#path()
      return this.pick([
        this.#step(path),
        this.#step(path),
        this.#creation(path),
        this.#multi(path),
        this.next(),
      ])
    })
  }

  #multi(path: string): Request {
    const steps = Array.from({ length: this.#random.integer(0, 4) }, (): Step => {
      const at = this.pick([path, path, `${path}/a`, this.#path()])
      return this.isOneIn(6) ? { op: 'check', body: { path: at, version: this.#version() } } : this.#step(at)
    })
    const again: Step[] = [
      { op: 'delete', body: { path, version: -1 } },
      { op: 'create', body: { path, data: null, acl: openAcl, flags: 0 } },
    ]
    return {
      op: 'multi',
      body: this.isOneIn(3) ? [...this.pick([again, again.toReversed()]), ...steps] : steps,
    }
  }

  #step(path: string): Step {
    return this.pick<Step>([
      {
        op: 'create',
        body: { path, data: this.#data(), acl: this.#acl(), flags: this.pick([0, 0, 0, 0, 1, 2, 3]) },
      },
      { op: 'setData', body: { path, data: this.#data(), version: this.#version() } },
      { op: 'delete', body: { path, version: this.#version() } },
    ])
  }

  #creation(path: string): Step {
    const body = { path, data: this.#data(), acl: this.#acl() }
    return this.pick<Step>([
      { op: 'create2', body: { ...body, flags: this.pick([0, 0, 1, 2, 3, 5, 7]) } },
      // It never gets children: the two servers would clear it away at different moments.
      { op: 'createContainer', body: { ...body, path: `${path}-container`, flags: 4 } },
      {
        op: 'createTTL',
        body: { ...body, flags: this.pick([5, 5, 6, 0]), ttl: this.pick([1e9, 1e9, 0, 2 ** 40]) },
      },
    ])
  }

  #path(): string {
    const names = Array.from({ length: this.pick([1, 1, 1, 2, 2, 3]) }, () =>
      this.pick(['a', 'a', 'b', 'é c']),
    )
    if (this.isOneIn(12)) names[names.length - 1] = this.pick(oddNames)
    return [this.#top, ...names].join('/')
  }

  #acl() {
    return this.isOneIn(5) ? this.pick(acls) : openAcl
  }

  #data(): Uint8Array | null {
    return this.pick([null, new Uint8Array(0), bytesFromText('some'), new Uint8Array([0, 255])])
  }

  #version(): number {
    return this.pick([-1, -1, -1, -1, 0, 0, 1, 2, -2])
  }
}

/** Three sessions at one server. Answers have zxids, sessions and times in a form that does not depend on the server. */
class Side {
  readonly events: WatcherEvent[] = []
  readonly #address: string
  readonly #clients: ZooKeeperClient[] = []
  readonly #zxids: number[] = []
  readonly #startedMs = world.clock.wallMs() - 1_000

  /** Pipelined writes share a zxid here, and not in ZooKeeper. */
  showsZxids = true

  constructor(address: string) {
    this.#address = address
  }

  async open(top: string): Promise<void> {
    for (const who of digests.keys()) await this.renew(who)
    const watched = (event: WatcherEvent): void => void this.events.push(event)
    this.#clients.push(await ZooKeeperClient.open({ world, address: this.#address, watched }))
    await this.ask(0, { op: 'create', body: { path: top, data: null, acl: openAcl, flags: 0 } })
    await this.ask(digests.length, { op: 'addWatch', body: { path: top, mode: addWatchModes.recursive } })
  }

  async renew(who: number): Promise<void> {
    await this.#clients[who]?.close()
    this.#clients[who] = await ZooKeeperClient.open({ world, address: this.#address, digest: digests[who] })
    await this.ask(who, { op: 'exists', body: { path: '/', watch: false } })
  }

  async ask(who: number, { op, body }: Request): Promise<unknown> {
    const { zxid, ...answer } = await (this.#clients[who] as ZooKeeperClient).call(op, body as never)
    this.#zxids.push(zxid)
    return JSON.parse(JSON.stringify(answer, (name, value: unknown) => this.#plain(name, value)))
  }

  /** The events since the last call. */
  async news(top: string): Promise<string[]> {
    await this.ask(digests.length, { op: 'sync', body: { path: top } })
    return this.events.splice(0).map(({ type, path }) => `${type} ${path}`)
  }

  async close(): Promise<void> {
    await Promise.all(this.#clients.map((client) => client.close()))
  }

  #plain(name: string, value: unknown): unknown {
    if (name.endsWith('zxid') && !this.showsZxids) return undefined
    if (name.endsWith('zxid')) return `request ${this.#zxids.findIndex((zxid) => zxid >= Number(value))}`
    if (name.endsWith('time'))
      return Number(value) >= this.#startedMs && Number(value) <= world.clock.wallMs() + 1_000
    if (name === 'ephemeralOwner')
      return value === 0n ? 'none' : this.#clients.findIndex((each) => each.sessionId === value)
    return name === 'children' || name === 'paths' ? (value as string[]).toSorted() : value
  }
}

const name = 'the ZooKeeper door beside a real ZooKeeper'
const unavailable = zooKeeperUnavailable()
const seeds = Number(process.env['ALTHING_ZOOKEEPER_SEEDS'] ?? 3)

if (unavailable !== undefined) test(`${name} is not tested`, ({ skip }) => skip(unavailable))
else
  describe(name, () => {
    let real: ZooKeeperServers

    beforeAll(async () => {
      real = await ZooKeeperServers.start({ members: 1, config: { forceSync: 'no' } })
    })
    afterAll(() => real.stop())

    const eachSeed = test.each(Array.from({ length: seeds }, (_, seed) => seed + 1))

    async function onBoth(top: string, body: (sides: readonly Side[]) => Promise<void>): Promise<void> {
      await using endpoint = await EndpointFixture.open({ endpoints: ['zookeeper'] })
      const sides = [new Side(real.addresses[0] as string), new Side(endpoint.address('zookeeper'))]
      try {
        await Promise.all(sides.map((side) => side.open(top)))
        await body(sides)
      } finally {
        await Promise.all(sides.map((side) => side.close()))
      }
    }

    /** Sends them without waiting, and compares answers and events. */
    async function expectAlike(
      sides: readonly Side[],
      top: string,
      who: number,
      requests: readonly Request[],
    ): Promise<void> {
      const [expected, found] = await Promise.all(
        sides.map((side) => Promise.all(requests.map((request) => side.ask(who, request)))),
      )
      for (const [at, request] of requests.entries())
        expect(found?.[at], `${at} by ${who}: ${JSON.stringify(request).slice(0, 2_000)}`).toEqual(
          expected?.[at],
        )
      const [told, heard] = await Promise.all(sides.map((side) => side.news(top)))
      expect(heard).toEqual(told)
    }

    eachSeed('answers random requests alike (seed %i)', (seed) => {
      const top = `/seed-${seed}`
      const requests = new Requests(seed, top)
      return onBoth(top, async (sides) => {
        for (let step = 0; step < 700; step++) {
          const who = requests.pick([0, 0, 1, 2])
          const isRenewal = requests.isOneIn(40)
          if (isRenewal) {
            await Promise.all(sides.map((side) => side.renew(who)))
            const [told, heard] = await Promise.all(sides.map((side) => side.news(top)))
            // The nodes of a session end in no particular order.
            expect(heard?.toSorted()).toEqual(told?.toSorted())
          }
          await expectAlike(sides, top, who, [
            isRenewal ? { op: 'exists', body: { path: top, watch: false } } : requests.next(),
          ])
        }
      })
    })

    eachSeed('answers random pipelines alike (seed %i)', (seed) => {
      const top = `/pipelines-${seed}`
      const requests = new Requests(seed, top)
      return onBoth(top, async (sides) => {
        for (const side of sides) side.showsZxids = false
        for (let step = 0; step < 100; step++)
          await expectAlike(sides, top, requests.pick([0, 0, 1, 2]), requests.pipeline())
      })
    })

    test('takes multis that fill a request', () =>
      onBoth('/m', async (sides) => {
        const paths = Array.from({ length: 43_000 }, (_, i) => `/m/${((i * 7919) % 43_000).toString(36)}`)
        const creations = paths.map(
          (path): Step => ({ op: 'create', body: { path, data: null, acl: openAcl, flags: 0 } }),
        )
        for (let at = 0; at < paths.length; at += 18_000)
          await expectAlike(sides, '/m', 2, [{ op: 'multi', body: creations.slice(at, at + 18_000) }])
        const deletions = paths.map((path): Step => ({ op: 'delete', body: { path, version: -1 } }))
        await expectAlike(sides, '/m', 2, [{ op: 'multi', body: deletions }])
        await expectAlike(sides, '/m', 2, [{ op: 'getChildren2', body: { path: '/m', watch: false } }])
      }))
  })
