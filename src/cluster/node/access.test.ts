import { describe, expect, test } from 'vitest'
import { node } from '../access/principal.ts'
import type { RateLimitOptions } from '../access/rate-limits.ts'
import { byteStringFromText, bytesFromText } from '../../core/base/bytes.ts'
import { isAlthingError } from '../../core/contracts/errors.ts'
import type { Store, WatchBatch } from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'
import { LeaseKeeper } from '../../core/leases/lease-keeper.ts'
import { FileService } from '../../blocks/files/file-service.ts'
import { peerVersion } from '../transport/message-codec.ts'
import type { SimulatedProcess } from '../../testing/world/simulated-process.ts'
import { Simulation } from '../../testing/world/simulation.ts'
import { takeBackup } from '../../programs/backup/take-backup.ts'
import { BlockCatalog } from '../../blocks/files/server/block-catalog.ts'
import { BlockLink } from '../../blocks/files/adapters/cluster/block-link.ts'
import {
  blobKeys,
  type BlockRecord,
  fileName,
  type Piece,
  whole,
} from '../../blocks/files/server/block-record.ts'
import { EndpointPool } from '../client/endpoint-pool.ts'
import type { ClusterNode } from './cluster-node.ts'
import type { ClusterStore } from '../../engines/cluster/cluster-store.ts'
import { decodeJoinToken } from '../members/join-token.ts'
import { NodeClient } from '../client/node-client.ts'
import type { Plain } from '../operating/operator-calls.ts'
import { encodeHello } from '../client/protocol.ts'
import { openClusterNode } from '../../blocks/open-node.ts'
import { openClusterStore } from '../../blocks/open-stores.ts'

const key = byteStringFromText
const put = (name: string, value = 'v') =>
  ({ op: 'put', key: key(name), value: bytesFromText(value) }) as const
const prefix = (name: string) => ({
  key: key(name),
  end: `${key(name).slice(0, -1)}${String.fromCharCode(name.charCodeAt(name.length - 1) + 1)}`,
})
const sleep = (world: World, ms: number) => new Promise<void>((resolve) => world.timers.after(ms, resolve))

async function codeOf(promise: Promise<unknown>): Promise<string> {
  try {
    await promise
    return 'none'
  } catch (error) {
    if (isAlthingError(error)) return error.code
    throw error
  }
}

class GuardedCluster {
  readonly simulation: Simulation
  readonly nodes = new Map<number, ClusterNode>()
  readonly processes = new Map<number, SimulatedProcess>()
  readonly members = [1, 2, 3].map((id) => ({ id, address: `node${id}:7400` }))

  constructor(seed: number, rateLimits: RateLimitOptions = {}) {
    this.simulation = new Simulation({ seed })
    for (const { id } of this.members) {
      const process = this.simulation.process(`node${id}`, async (world) => {
        const options = { world, id, members: this.members, clusterId: 'test' }
        this.nodes.set(
          id,
          await openClusterNode({ ...options, access: { auditLog: 'audit.log', rateLimits } }),
        )
      })
      this.processes.set(id, process)
    }
  }

  get leader(): ClusterNode {
    const found = [...this.nodes.values()].find(({ host }) => host.group.isLeaderReady)
    if (found === undefined) throw new Error('nobody leads')
    return found
  }

  get follower(): ClusterNode {
    const found = [...this.nodes.values()].find(({ host }) => host.group.role === 'follower')
    if (found === undefined) throw new Error('nobody follows')
    return found
  }

  store(world: World, token?: string, endpoints = this.members.map(({ address }) => address)): ClusterStore {
    return openClusterStore(world, { endpoints, credentials: token === undefined ? undefined : { token } })
  }

  async operate(world: World, name: string, argument: Plain = null, token?: string, at = this.leader.id) {
    const credentials = token === undefined ? undefined : { token }
    const client = await NodeClient.open(world, `node${at}:7400`, { credentials })
    try {
      return (await client.operate(name, argument)) as Readonly<Record<string, string>>
    } finally {
      client.close()
    }
  }

  /** A user with a role of these grants; returns its token. */
  async user(
    world: World,
    root: string,
    name: string,
    grants: readonly Plain[],
  ): Promise<{ id: string; token: string }> {
    await this.operate(world, 'access.role.add', { name }, root)
    for (const grant of grants) await this.operate(world, 'access.role.grant', { name, grant }, root)
    await this.operate(world, 'access.user.add', { name, roles: [name] }, root)
    return (await this.operate(world, 'access.token.create', { user: name }, root)) as {
      id: string
      token: string
    }
  }

  /** The audit log of a node, a second from now. */
  async auditLog(id: number): Promise<string> {
    const disk = (this.processes.get(id) as SimulatedProcess).disk
    let text: string | undefined
    const read = async (world: World): Promise<void> => {
      await sleep(world, 1_000)
      text = Buffer.from(await world.disk.read('audit.log')).toString('utf8')
    }
    this.simulation.process(`auditor${id}`, read, { disk })
    await this.simulation.runUntil(() => text !== undefined, { limitMs: 60_000 })
    return text ?? ''
  }

  async run(body: (world: World) => Promise<void>): Promise<void> {
    let isDone = false
    this.simulation.process('client', async (world) => {
      while (this.nodes.size < 3 || ![...this.nodes.values()].every((each) => each.status().isReady))
        await sleep(world, 50)
      await body(world)
      isDone = true
    })
    await this.simulation.runUntil(() => isDone, { limitMs: 600_000 })
  }
}

describe('access control', () => {
  test('keeps strangers out once it is on, and lets in who has a token', async () => {
    const cluster = new GuardedCluster(1)
    await cluster.run(async (world) => {
      const stranger = cluster.store(world)
      await stranger.txn({ then: [put('a')] })
      const { token: root = '' } = await cluster.operate(world, 'access.enable')
      expect(await codeOf(stranger.txn({ then: [put('a')] }))).toBe('unauthenticated')
      expect(await codeOf(stranger.range({ key: 'a' }))).toBe('unauthenticated')
      const owner = cluster.store(world, root)
      expect((await owner.range({ key: 'a' })).kvs).toHaveLength(1)
      const forged = cluster.store(world, `${root.slice(0, -1)}${root.endsWith('A') ? 'B' : 'A'}`)
      expect(await codeOf(forged.range({ key: 'a' }))).toBe('unauthenticated')
      await cluster.operate(world, 'access.disable', null, root)
      expect((await stranger.range({ key: 'a' })).kvs).toHaveLength(1)
    })
  })

  test('blocks are read, written and managed only with the right to do so', async () => {
    const cluster = new GuardedCluster(3)
    await cluster.run(async (world) => {
      const { token: root = '' } = await cluster.operate(world, 'access.enable')
      const own = await cluster.store(world, root).openBlobs()
      await own.put('a', bytesFromText('secret'))
      const record = new BlockCatalog(cluster.leader.host).all[0]?.record as BlockRecord
      const file = fileName(record.id, record.pieces[0] as Piece)
      const tokenOf = async (name: string, keys: string, ...rights: string[]) =>
        (await cluster.user(world, root, name, [{ ...prefix(keys), rights }])).token
      const callers = [
        [undefined, 'unauthenticated', []],
        [await tokenOf('other', 'app/', 'read', 'write'), 'permission-denied', []],
        [await tokenOf('names', '/althing/files/', 'read', 'write'), 'permission-denied', []],
        [await tokenOf('reader', '/althing/blobs/', 'read'), 'permission-denied', ['read']],
        [await tokenOf('writer', '/althing/blobs/', 'read', 'write'), 'permission-denied', ['read', 'write']],
        [root, 'none', ['read', 'write', 'admin']],
      ] as const
      for (const [token, refusal, rights] of callers) {
        const blobs = await cluster.store(world, token).openBlobs()
        const greeting = { credentials: token === undefined ? undefined : { token } }
        const link = new BlockLink(
          world,
          new EndpointPool({ world, endpoints: ['node1:7400'], clusterId: '', greeting }),
        )
        const timed = { timeoutMs: 5_000 }
        const block = { block: `${'b'.repeat(24)}.0.0`, generation: 0, first: 0, framed: new Uint8Array() }
        const calls = {
          read: [
            async () => (await blobs.get('a')).body[Symbol.asyncIterator]().next(),
            () => blobs.list(),
            async () => blobs.locate?.('a'),
            () => link.call(2, { verb: 'read', file, first: 0, bytes: 6 }),
            () => link.holders(timed),
          ],
          write: [
            () => blobs.put('b', bytesFromText('b')),
            () => blobs.beginUpload('b'),
            async () => blobs.raiseFence?.({ name: 'b', token: 1 }),
            () => link.place([], timed),
            () => link.call(2, { verb: 'write', ...block, size: null, next: [3], fence: null }),
            async () => (await own.put('c', bytesFromText('c')), blobs.delete('c')),
          ],
          admin: [
            async () => blobs.admin?.status(),
            async () => blobs.admin?.configure({ replicas: 3 }),
            async () => blobs.admin?.scrub(),
            () => link.call(2, { verb: 'space' }),
            () => link.call(2, { verb: 'scrub' }),
            () => link.call(2, { verb: 'fetch', record, index: whole, generation: 99 }),
            () => link.operate('blocks.hold', { id: 'c'.repeat(24), isHeld: false }, timed),
            () =>
              link.operate(
                'blocks.damaged',
                { block: record.id, piece: { node: 9, index: whole, generation: 0 } },
                timed,
              ),
          ],
        }
        for (const [right, tries] of Object.entries(calls)) {
          const codes = []
          for (const call of tries) codes.push(await codeOf(call()))
          const due = rights.some((each) => each === right) ? 'none' : refusal
          expect(codes, `${right} with [${rights.join()}]`).toEqual(tries.map(() => due))
        }
      }
    })
  })

  test('files need the documented rights, which end at once; nodes repair and back up blocks in their own name', async () => {
    const cluster = new GuardedCluster(4)
    await cluster.run(async (world) => {
      const { token: root = '' } = await cluster.operate(world, 'access.enable')
      const userWith = async (name: string, ...rights: string[]) => {
        const grants = ['/althing/files/', '/althing/locks/althing%2Ffiles%2F', '/althing/blobs/'].map(
          (keys) => ({ ...prefix(keys), rights }),
        )
        const { id, token } = await cluster.user(world, root, name, grants)
        const store = cluster.store(world, token)
        return { id, files: new FileService({ store, world, keeper: new LeaseKeeper(store, world) }) }
      }
      const [writer, reader] = [
        await userWith('writer', 'read', 'write', 'lease'),
        await userWith('reader', 'read'),
      ]
      await (await writer.files.openWriter('/a')).close()
      await writer.files.write('/a', 'text')
      await writer.files.collect()
      expect(await reader.files.readText('/a')).toBe('text')
      for (const call of [() => reader.files.write('/a', 'x'), () => reader.files.remove('/a')])
        expect(await codeOf(call())).toBe('permission-denied')

      const record = new BlockCatalog(cluster.leader.host).all[0]?.record as BlockRecord
      const piece = record.pieces[0] as Piece
      cluster.processes
        .get(piece.node)
        ?.disk.flipBit(`node-${piece.node}/blocks/${fileName(record.id, piece)}`, 5, 1)
      const { admin } = await cluster.store(world, root).openBlobs()
      const damaged = async () =>
        (await admin?.scrub())?.reduce((sum, { checked }) => sum + (checked?.damaged ?? 9), 0)
      expect(await damaged()).toBe(1)
      await sleep(world, 10_000)
      expect([await damaged(), (await admin?.status())?.degraded]).toEqual([0, 0])

      const node = await NodeClient.open(world, cluster.follower.address, { credentials: { token: root } })
      const backup = takeBackup({ groups: [{ group: 1, node }], takenAtMs: 0 })
      let next = await backup.next()
      expect(new BlockCatalog(cluster.leader.host).under(blobKeys.hold(''))).toHaveLength(1)
      while (next.done !== true) next = await backup.next()
      expect(next.value.blocks).toEqual({ blocks: 1, bytes: 4, lacking: 0 })

      await cluster.operate(world, 'access.token.revoke', { id: reader.id }, root)
      expect(await codeOf(reader.files.read('/a'))).toBe('unauthenticated')
    })
  })

  test('a grant reaches as far as it says, through every node and every kind of call', async () => {
    const cluster = new GuardedCluster(2)
    await cluster.run(async (world) => {
      const { token: root = '' } = await cluster.operate(world, 'access.enable')
      const owner = cluster.store(world, root)
      await owner.txn({ then: [put('app/1'), put('other/1')] })
      const older = (await owner.txn({ then: [put('app/2'), put('other/2')] })).revision
      const hidden = await owner.grantLease({ ttlMs: 60_000 })
      await owner.txn({ then: [{ ...put('other/3'), lease: hidden.lease }] })
      const app = { ...prefix('app/'), rights: ['read', 'write', 'lease'] }
      const { token } = await cluster.user(world, root, 'app', [app])
      for (const { address } of cluster.members) {
        const store = cluster.store(world, token, [address])
        expect((await store.range(prefix('app/'))).kvs).toHaveLength(2)
        const refused = [
          () => store.range({ key: 'other/1' }),
          () => store.range({ key: '', end: null }),
          () => store.range({ key: 'app/', end: 'b' }),
          () => store.range({ ...prefix('other/'), revision: older }),
          () => store.range({ ...prefix('other/'), countOnly: true }),
          () => store.range({ key: 'other/1' }, { consistency: 'serializable' }),
          () => store.txn({ then: [put('other/1')] }),
          () => store.txn({ then: [{ op: 'delete', key: 'other/1', previous: true }] }),
          () => store.txn({ then: [{ op: 'delete', key: 'app/', end: null }] }),
          () => store.txn({ compare: [{ target: 'version', key: 'other/1', op: '=', value: 1 }] }),
          () => store.txn({ then: [put('app/1')], else: [{ op: 'range', key: 'other/1' }] }),
          () => store.txn({ then: [{ op: 'range', key: 'other/1' }] }),
          () => store.revokeLease(hidden.lease),
          () => store.compact(2),
          () => store.watch(prefix('other/'))[Symbol.asyncIterator]().next(),
        ]
        for (const call of refused) expect(await codeOf(call())).toBe('permission-denied')
        const listed = await store.leases()
        expect(listed.find(({ lease }) => lease === hidden.lease)?.keys).toEqual([])
        await store.txn({
          compare: [{ target: 'version', key: 'app/9', op: '=', value: 0 }],
          then: [put('app/1')],
        })
        await store.close()
      }
      expect((await owner.range({ key: 'other/3' })).kvs).toHaveLength(1)
    })
  })

  test('a revoked token writes nothing more from the moment the revocation is acknowledged, on any node', async () => {
    for (const seed of [3, 4, 5, 6]) {
      const cluster = new GuardedCluster(seed)
      await cluster.run(async (world) => {
        const { token: root = '' } = await cluster.operate(world, 'access.enable')
        const all = { key: '', end: null, rights: ['read', 'write'] }
        const { id, token } = await cluster.user(world, root, 'app', [all])
        const stores = cluster.members.map(({ address }) => cluster.store(world, token, [address]))
        const batches: WatchBatch[] = []
        const ended = stores.map((store) => codeOf(follow(store, batches)))
        let isRevoked = false
        let late = 0
        const writers = stores.map(async (store, i) => {
          for (let n = 0; n < 1_000; n++) {
            const wasRevoked = isRevoked
            const code = await codeOf(store.txn({ then: [put(`k${i}`, String(n))] }))
            if (code === 'none' && wasRevoked) late++
            if (code === 'unauthenticated') return
          }
          throw new Error('it was never refused')
        })
        await sleep(world, 200)
        await cluster.operate(world, 'access.token.revoke', { id }, root)
        isRevoked = true
        const { revision } = await cluster.store(world, root).range({ key: 'x' })
        await Promise.all(writers)
        expect(late).toBe(0)
        expect(await Promise.all(ended)).toEqual(['unauthenticated', 'unauthenticated', 'unauthenticated'])
        await cluster.store(world, root).txn({ then: [put('after')] })
        expect(batches.some((batch) => batch.kind === 'events' && batch.revision > revision)).toBe(false)
      })
    }
  })

  test('a token ends with its time, a right with its role', async () => {
    const cluster = new GuardedCluster(7)
    await cluster.run(async (world) => {
      const { token: root = '' } = await cluster.operate(world, 'access.enable')
      const all = { key: '', end: null, rights: ['read', 'write'] }
      await cluster.user(world, root, 'app', [all])
      const brief = await cluster.operate(world, 'access.token.create', { user: 'app', ttlMs: 2_000 }, root)
      const lasting = await cluster.operate(world, 'access.token.create', { user: 'app' }, root)
      const store = cluster.store(world, brief['token'])
      await store.txn({ then: [put('a')] })
      const watched = codeOf(follow(store, []))
      await sleep(world, 2_500)
      expect(await watched).toBe('unauthenticated')
      expect(await codeOf(store.txn({ then: [put('a')] }))).toBe('unauthenticated')
      const other = cluster.store(world, lasting['token'])
      const otherWatch = codeOf(follow(other, []))
      await other.txn({ then: [put('a')] })
      await cluster.operate(world, 'access.role.revoke', { name: 'app', grant: { key: '', end: null } }, root)
      expect(await otherWatch).toBe('permission-denied')
      expect(await codeOf(other.txn({ then: [put('a')] }))).toBe('permission-denied')
    })
  })

  test('no client sees or touches the keys of the cluster itself, whatever it may do otherwise', async () => {
    const cluster = new GuardedCluster(8)
    await cluster.run(async (world) => {
      const { token: root = '' } = await cluster.operate(world, 'access.enable')
      const store = cluster.store(world, root)
      await store.txn({ then: [put('a')] })
      const watch = store.watch({ key: '', end: null, fromRevision: 2 })
      const everything = await store.range({ key: '', end: null })
      expect(everything.kvs.map((kv) => kv.key)).toEqual(['a'])
      expect(everything.count).toBe(1)
      const inTxn = await store.txn({ then: [put('b'), { op: 'range', key: '\0', end: null }] })
      expect(inTxn.replies[1]).toMatchObject({ count: 2 })
      const system = '\0access/settings'
      const refused = [
        () => store.range({ key: system }),
        () => store.range({ key: '\0', end: '\u0001' }),
        () => store.txn({ then: [{ op: 'put', key: system, value: bytesFromText('{}') }] }),
        () => store.txn({ compare: [{ target: 'version', key: system, op: '>', value: 0 }] }),
        () => store.txn({ then: [{ op: 'delete', key: system }] }),
        () => store.watch({ key: system })[Symbol.asyncIterator]().next(),
      ]
      for (const call of refused) expect(await codeOf(call())).toBe('permission-denied')
      await store.txn({ then: [{ op: 'delete', key: '', end: null }] })
      expect(await codeOf(store.range({ key: 'a' }))).toBe('none')
      const seen: string[] = []
      for await (const batch of watch) {
        if (batch.kind !== 'events') continue
        for (const event of batch.events) seen.push(event.type === 'put' ? event.kv.key : `-${event.key}`)
        if (seen.includes('-b')) break
      }
      expect(seen).toEqual(['a', 'b', '-a', '-b'])
    })
  })

  test('what only looks like a node speaks for nobody', async () => {
    const cluster = new GuardedCluster(9)
    await cluster.run(async (world) => {
      const { token: root = '' } = await cluster.operate(world, 'access.enable')
      await cluster.store(world, root).txn({ then: [put('a')] })
      const speaker = { principal: node, credentials: () => ({ nodeKey: 'guessed' }) }
      const endpoints = cluster.members.map(({ address }) => address)
      const forger = openClusterStore(world, { endpoints, node: speaker })
      expect(await codeOf(forger.range({ key: 'a' }, { timeoutMs: 1_000 }))).not.toBe('none')
      const connection = await world.network.connect('node1:7400')
      let isClosed = false
      connection.handle({ frame: () => {}, closed: () => (isClosed = true) })
      connection.send(encodeHello({ kind: 'client', clusterId: 'test', from: 2, as: ['node'] }))
      await sleep(world, 1_000)
      expect(isClosed).toBe(true)
    })
  })

  test('a user with more tokens, and a role with more users, than a transaction holds can be removed', async () => {
    const cluster = new GuardedCluster(12)
    await cluster.run(async (world) => {
      const { token: root = '' } = await cluster.operate(world, 'access.enable')
      const operate = (name: string, argument: Plain = null) => cluster.operate(world, name, argument, root)
      await operate('access.role.add', { name: 'staff' })
      for (let i = 0; i < 130; i++) {
        await operate('access.user.add', { name: `user${i}`, roles: ['staff'] })
        await operate('access.token.create', { user: 'user0' })
        await operate('access.token.create', { user: 'root' })
      }
      expect(await codeOf(operate('access.user.remove', { name: 'root' }))).toBe('conflict')
      expect(await operate('access.user.remove', { name: 'user0' })).toEqual({ name: 'user0', tokens: 130 })
      await operate('access.role.remove', { name: 'staff' })
      expect(await operate('access.status')).toMatchObject({ users: 130, roles: 0, tokens: 131 })
      expect(JSON.stringify(await operate('access.user.list'))).not.toContain('staff')
    })
  })

  test('nobody can lock himself out', async () => {
    const cluster = new GuardedCluster(10)
    await cluster.run(async (world) => {
      const { token: root = '' } = await cluster.operate(world, 'access.enable')
      const id = root.split('_')[1] ?? ''
      expect(await codeOf(cluster.operate(world, 'access.token.revoke', { id }, root))).toBe('conflict')
      expect(await codeOf(cluster.operate(world, 'access.user.remove', { name: 'root' }, root))).toBe(
        'conflict',
      )
      expect(
        await codeOf(cluster.operate(world, 'access.user.roles', { name: 'root', roles: [] }, root)),
      ).toBe('conflict')
      await cluster.operate(world, 'access.user.add', { name: 'second', roles: ['root'] }, root)
      const second = await cluster.operate(world, 'access.token.create', { user: 'second' }, root)
      await cluster.operate(world, 'access.user.remove', { name: 'root' }, second['token'])
      expect(await codeOf(cluster.store(world, root).range({ key: 'a' }))).toBe('unauthenticated')
    })
  })

  test('operators are asked for the right admin, and each action leaves its lines', async () => {
    const cluster = new GuardedCluster(11)
    await cluster.run(async (world) => {
      const { token: root = '' } = await cluster.operate(world, 'access.enable')
      const { token } = await cluster.user(world, root, 'app', [
        { key: '', end: null, rights: ['read', 'write'] },
      ])
      expect(await codeOf(cluster.operate(world, 'access.user.list', null, token))).toBe('permission-denied')
      const client = await NodeClient.open(world, `node${cluster.leader.id}:7400`, { credentials: { token } })
      expect(await codeOf(client.transferLeadership(2))).toBe('permission-denied')
      expect(await codeOf(client.blockPeers([2]))).toBe('permission-denied')
      expect((await client.status()).isReady).toBe(true)
      client.close()
    })
    const text = await cluster.auditLog(cluster.leader.id)
    const lines = text
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line) as Record<string, string>)
    expect(lines.map(({ what, outcome }) => `${what} ${outcome}`)).toEqual(
      expect.arrayContaining([
        'access.enable begun',
        'access.enable done',
        'access.user.list denied',
        'block denied',
      ]),
    )
    expect(lines.find(({ what }) => what === 'access.role.grant')).toMatchObject({ who: 'root' })
    expect(text).not.toContain('alt_')
  })

  test('attempts to join count as refusals in the audit log, and a node that joins has its line', async () => {
    const cluster = new GuardedCluster(13)
    await cluster.run(async (world) => {
      const { token: root = '' } = await cluster.operate(world, 'access.enable')
      const { id, secret } = decodeJoinToken(
        (await cluster.operate(world, 'member.add', null, root)).token ?? '',
      )
      const join = { id, secret, storageId: 'new', address: 'node4:7400', peerVersion }
      const attempts: Plain[] = [{ ...join, secret: 'wrong' }, { ...join, id: 99 }, 'nonsense']
      const ask = (name: string, argument: Plain) =>
        codeOf(cluster.operate(world, name, argument, undefined, cluster.follower.id))
      const refused = attempts.flatMap((attempt) =>
        Array.from({ length: 10 }, () => ask('member.join', attempt)),
      )
      expect(new Set(await Promise.all(refused))).toEqual(
        new Set(['permission-denied', 'not-found', 'invalid-argument']),
      )
      expect(await ask('member.join', join)).toBe('none')
      await sleep(world, 1_000)
      expect(await ask('x'.repeat(100_000), null)).toBe('unauthenticated')
    })
    for (const { id } of [cluster.follower, cluster.leader]) {
      const lines = (await cluster.auditLog(id)).trim().split('\n')
      expect(Math.max(...lines.map(({ length }) => length))).toBeLessThan(500)
      expect(
        lines.filter((line) => line.includes('member.join')).map((line) => JSON.parse(line)),
      ).toMatchObject([
        ...Array(10).fill({ outcome: 'denied' }),
        { outcome: 'done', details: { id: 4, secret: '(not shown)' } },
      ])
    }
  })

  test('access can be taken away while all disks are almost full', async () => {
    const cluster = new GuardedCluster(14)
    await cluster.run(async (world) => {
      const { token: root = '' } = await cluster.operate(world, 'access.enable')
      const grant = { key: 'a', rights: ['read'] }
      const { id, token } = await cluster.user(world, root, 'app', [grant])
      for (const { disk } of cluster.processes.values())
        disk.conditions.capacityBytes = disk.usedBytes + 2 ** 20
      const store = cluster.store(world, root)
      while ((await codeOf(store.txn({ then: [put('a')] }))) !== 'no-space') await sleep(world, 1_000)
      await sleep(world, 10_000)
      await cluster.operate(world, 'access.role.revoke', { name: 'app', grant }, root)
      await cluster.operate(world, 'access.token.revoke', { id }, root)
      await cluster.operate(world, 'access.user.remove', { name: 'app' }, root)
      expect(await codeOf(cluster.operate(world, 'member.list', null, token))).toBe('unauthenticated')
      expect(await codeOf(store.txn({ then: [put('a')] }))).toBe('no-space')
    })
  })

  test('a caller that asks too much is told when to come again, and its client waits', async () => {
    const cluster = new GuardedCluster(12, { requestsPerSecond: 20 })
    await cluster.run(async (world) => {
      const store = cluster.store(world, undefined, ['node1:7400'])
      const fromMs = world.clock.monotonicMs()
      for (let n = 0; n < 60; n++) await store.txn({ then: [put('a', String(n))] })
      expect(world.clock.monotonicMs() - fromMs).toBeGreaterThan(1_500)
      const client = await NodeClient.open(world, 'node1:7400')
      const codes = await Promise.all(Array.from({ length: 50 }, () => codeOf(client.status())))
      expect(codes).toContain('overloaded')
      client.close()
    })
  })
})

async function follow(store: Store, into: WatchBatch[]): Promise<void> {
  for await (const batch of store.watch({ key: '', end: null })) into.push(batch)
}
