import { bytesCodec, isAlthingError, TypedStore } from 'althing'
import type { World } from 'althing/contracts'
import { type MemberStatus, NodeClient, type NodeStatus, openClusterNode } from 'althing/engines'
import { type NewShards, openShardedStore, Session, type ShardAdmin } from 'althing/shards'
import { expect } from 'vitest'
import { methods } from '../../src/cluster/client/protocol.ts'
import { RpcConnection } from '../../src/cluster/client/rpc-connection.ts'
import { encodeWatchRequest } from '../../src/cluster/client/watch-request.ts'
import { diagnose } from '../../src/programs/diagnosis/diagnose.ts'
import { nodeAddress, operate, pass, type Simulated, simulated, waiting } from './fixtures.test-support.ts'
import {
  atOnce,
  bytes,
  fail,
  inTurn,
  invalid,
  KiB,
  limit,
  MiB,
  never,
  overloaded,
  refused,
  table,
  upTo,
} from './limit.test-support.ts'

/** Opens connections that never greet. Returns how many are still open after `ms`. */
async function silentCallers(world: World, count: number, ms: number): Promise<number> {
  let open = count
  await atOnce(count, async () =>
    (await world.network.connect(nodeAddress)).handle({ frame() {}, closed: () => open-- }),
  )
  await pass(world, ms)
  return open
}

const setBlockBytes = async ({ raw }: Simulated, blockBytes: number) =>
  (await raw.openBlobs?.())?.admin?.configure({ blockBytes })

const nodes = table(simulated, [
  limit('callers that have not greeted', { max: 1_024 }, 'cut', ({ world }, n) =>
    silentCallers(world, n, 4_900),
  ),
  limit('ms before a greeting', { max: 5_000, step: 200 }, refused('closed', 'all'), async ({ world }, n) => {
    if ((await silentCallers(world, 3, n - 100)) === 0) fail('closed', 'all callers')
  }),
  limit(
    'clients of a node',
    { max: 10_000, isCostly: true },
    overloaded('limit of client connections'),
    async ({ world, raw, node }, n) => {
      await raw.close()
      await pass(world, 100)
      await inTurn(
        n - node.status().clients,
        () => NodeClient.open(world, nodeAddress, { timeoutMs: 60_000 }),
        500,
      )
    },
  ),
  limit(
    'watches of a connection',
    { max: 10_000, isCostly: true },
    overloaded('10000 watches'),
    async ({ world, node }, n) => {
      const hello = { kind: 'client', clusterId: '', from: 0 } as const
      const connection = await RpcConnection.open(
        { world, address: nodeAddress, hello },
        new AbortController().signal,
        1_000,
      )
      const request = encodeWatchRequest({ key: 'k' })
      const watch = () => new Promise((_, done) => connection.request(methods.watch, 0, 0, request, { done }))
      await waiting(world, n, watch).finally(() => expect(node.status().watchers).toBe(10_000))
    },
  ),
  // The client does not report that refusal: it tries again.
  limit(
    'active watches of a client',
    { max: 10_000, isCostly: true },
    'cut',
    async ({ world, raw, node }, n) => {
      await waiting(world, n, () => raw.watch({ key: 'k' })[Symbol.asyncIterator]().next().then(never))
      return node.status().watchers
    },
  ),
  limit(
    'open requests of a client',
    { max: 20_000, isCostly: true },
    overloaded('20000 requests'),
    async ({ store, simulation }, n) => {
      await store.get('k')
      simulation.network.isolate('node')
      // Linearizable reads would wait in the client's window, before they reach the connection.
      await atOnce(n, () =>
        store.get('k', { timeoutMs: 500, consistency: 'serializable' }).catch((error: unknown) => {
          if (!isAlthingError(error, 'timeout')) throw error
        }),
      )
    },
  ),
  limit('bytes of a quota', { min: 16 * MiB }, invalid('quotaBytes'), ({ world }, n) =>
    operate(world, 'store.set-quota', { quotaBytes: n }),
  ),
  limit(
    'MiB in a store with a quota of 16',
    { max: 16, isCostly: true },
    refused('no-space', 'quota'),
    async ({ world, raw }, n) => {
      await operate(world, 'store.set-quota', { quotaBytes: 16 * MiB })
      await inTurn(n, (i) => raw.txn({ then: [{ op: 'put', key: `${i}`, value: bytes(MiB - KiB) }] }))
    },
  ),
  limit('replicas of a group', { max: 9 }, refused('conflict', 'at most 9 replicas'), ({ world }, n) =>
    operate(world, 'group.create', { name: 'a', replicas: n }),
  ),
  limit(
    'groups',
    { max: 1_000, isCostly: true },
    refused('conflict', 'the limit is 1000'),
    async ({ topics }, n) => {
      for (let left = n; left > 0; left -= 100)
        await topics.open(`t${left}`, { partitions: Math.min(100, left) }).publish(1)
    },
  ),
  limit('id of a Paxos founder', { max: 999_999 }, invalid('ids up to'), ({ world }, id) =>
    openClusterNode({ world, id, members: [{ id, address: 'app:7400' }], clusterId: 'a', protocol: 'paxos' }),
  ),
  limit('blockBytes', { min: 64 * KiB, step: 64 * KiB }, invalid('blockBytes'), setBlockBytes),
  limit('blockBytes', { max: 64 * MiB, step: 64 * KiB }, invalid('blockBytes'), setBlockBytes),
])

const sharded = (world: World, settings: Omit<NewShards, 'name'>) =>
  openShardedStore(world, { endpoints: [nodeAddress], shards: { name: 's', replicas: 1, ...settings } })

/** Puts a value beside siblings of these sizes. Each put replaces only the first version, so all of them stay. */
async function putSiblings(world: World, sizes: readonly number[]): Promise<void> {
  const store = new TypedStore(
    await sharded(world, { count: 1, replication: 'multi-primary', conflicts: 'keep-siblings' }),
  ).as(bytesCodec)
  await store.put('k', bytes(1))
  const { context } = await store.siblings('k')
  for (const size of [...sizes, 1]) await store.put('k', bytes(size), { replaces: context })
}

const shards = table(simulated, [
  limit('shards of a new store', { max: 120 }, invalid('count is 121'), ({ world }, n) =>
    sharded(world, { count: n }),
  ),
  limit('replicas of a shard', { max: 9 }, invalid('replicas is 10'), ({ world }, n) =>
    sharded(world, { count: 1, replicas: n }),
  ),
  limit(
    'shards after splits',
    { max: 256, isCostly: true },
    refused('conflict', '256 shards'),
    async ({ world }, n) => {
      const admin = (await (await sharded(world, { count: 120 })).openShards?.()) as ShardAdmin
      const ids = (await admin.describe('s')).shards.map(({ id }) => id)
      for (let i = 0; ids.length < n; i++) {
        ids.push(await admin.split('s', ids[i] as number))
        await pass(world, 500)
      }
    },
  ),
  limit(
    'shards with causal reads',
    { max: 16 },
    refused('missing-guarantee', '16 shards'),
    async ({ world }, n) => {
      const store = await sharded(world, { count: n, replication: 'multi-primary' })
      await store.range({ key: 'k' }, { consistency: 'causal', session: new Session() })
    },
  ),
  limit('siblings', { max: 32 }, refused('conflict', '33 siblings'), ({ world }, n) =>
    putSiblings(world, upTo(n)),
  ),
  limit('bytes of siblings', { max: MiB }, refused('conflict', '1048577 bytes'), ({ world }, n) =>
    putSiblings(world, [KiB, n - KiB]),
  ),
])

/** Shows the doctor the node's status with some changes, and fails if this check warns. */
function examine({ node }: Simulated, check: string, change: (status: NodeStatus) => object): void {
  const status = { ...node.status(), ...change(node.status()) }
  for (const finding of diagnose({
    nowMs: status.wallMs,
    members: [{ id: 1, address: nodeAddress, status }],
  }))
    if (finding.check === check && finding.severity !== 'ok') fail(finding.severity, finding.message)
}

const withPeer =
  (peer: Partial<MemberStatus>) =>
  ({ members }: NodeStatus) => ({
    lastIndex: 20_000,
    members: [...members, { id: 2, address: 'peer:7400', isConnected: true, sinceReplyMs: 0, ...peer }],
  })
const withOperations =
  (changes: object) =>
  ({ operations }: NodeStatus) => ({ operations: { ...operations, ...changes } })

const doctor = table(simulated, [
  limit('entries that a voter lags', { max: 10_000 }, refused('warning', 'entries behind'), (app, n) =>
    examine(app, 'lag', withPeer({ isVoter: true, matchIndex: 20_000 - n })),
  ),
  limit('ms that a learner lags', { max: 300_000 }, refused('warning', 'is taking too long'), (app, n) =>
    examine(app, 'learner', withPeer({ isVoter: false, matchIndex: 1, learnerForMs: n })),
  ),
  limit('leader changes in an hour', { max: 5 }, refused('warning', 'leader changed'), (app, n) =>
    examine(app, 'elections', withOperations({ leadership: { changesLastHour: n } })),
  ),
  limit('free bytes without a warning', { min: 1_024 * MiB }, refused('warning', 'free'), (app, n) =>
    examine(app, 'disk-space', withOperations({ disk: { freeBytes: n, isLow: false } })),
  ),
])

export const cluster = [nodes, shards, doctor]
