// etcd's Lock and Election services. Each caller puts a key into a {@link WaitingLine}, and the caller with the
// oldest key holds the lock or is the leader.
import type { ByteString } from '../../core/base/bytes.ts'
import type { Received } from '../../core/contracts/protobuf.ts'
import type { KeyValue, Operation, TxnReply } from '../../core/contracts/store.ts'
import { electionMethods, type leaderKey, lockMethods } from './admin-messages.ts'
import type { EtcdCall } from './etcd-call.ts'
import { etcdError } from './etcd-status.ts'
import { GrpcError } from './grpc/grpc-error.ts'
import { capped } from './ranges.ts'
import { type Handler, hasLeader, serverStream, unary } from './service.ts'
import { firstOf, type Place, WaitingLine } from './waiting-line.ts'

/** The TTL of the lease that a caller gets if it names none. As in etcd, nobody renews that lease. */
const defaultTtlMs = 60_000
/** Marks the calls that may wait for ever. */
const endless = { isEndless: true }

/** Returns the handlers. `closing` fires before the endpoint ends its calls. */
export function concurrencyService(closing: AbortSignal): readonly Handler[] {
  return [
    unary(
      lockMethods.lock,
      async ({ name, lease }, call) => {
        const { place, revision } = await takeTurn(call, { name, lease, value: new Uint8Array(0) }, closing)
        return { header: call.header(revision), key: place.key }
      },
      endless,
    ),
    unary(lockMethods.unlock, async ({ key }, call) => {
      if (key === '') throw etcdError('emptyKey')
      const { revision } = await call.store.txn({ then: [{ op: 'delete', key }] }, call.options)
      return { header: call.header(revision) }
    }),
    unary(
      electionMethods.campaign,
      async (request, call) => {
        const { place, lease, revision } = await takeTurn(call, request, closing)
        const leader = { name: request.name, key: place.key, rev: place.createRevision, lease }
        return { header: call.header(revision), leader }
      },
      endless,
    ),
    unary(electionMethods.proclaim, async ({ leader, value }, call) => {
      const reply = await asLeader(call, leader, (key) => ({ op: 'put', key, value, lease: 'keep' }))
      if (!reply.succeeded) throw new GrpcError('unknown', 'election: not leader')
      return { header: call.header(reply.revision) }
    }),
    unary(electionMethods.resign, async ({ leader }, call) => {
      const { revision } = await asLeader(call, leader, (key) => ({ op: 'delete', key }))
      return { header: call.header(revision) }
    }),
    unary(electionMethods.leader, async ({ name }, call) => {
      const line = new WaitingLine(call.store, name)
      const { revision, kvs } = await line.read({ keysOnly: false, signal: call.signal })
      const kv = firstOf(kvs)
      if (kv === undefined) throw new GrpcError('unknown', 'election: no leader')
      return await leaderResponse(call, kv, revision)
    }),
    serverStream(electionMethods.observe, async function* ({ name }, call) {
      for await (const { kv, revision } of new WaitingLine(call.store, name).firsts(call.signal))
        yield await leaderResponse(call, kv, revision)
    }),
  ]
}

interface Turn {
  readonly place: Place
  readonly lease: bigint
  readonly revision: number
}

// Waits for the lock or the leadership. A caller that gives up leaves the wait queue. One that this node disconnects
// keeps its place, and may ask again at another node.
async function takeTurn(
  call: EtcdCall,
  request: { readonly name: ByteString; readonly lease: bigint; readonly value: Uint8Array },
  closing: AbortSignal,
): Promise<Turn> {
  const { store, endpoint, signal } = call
  const granted =
    request.lease === 0n ? await store.grantLease({ ttlMs: defaultTtlMs }, call.options) : undefined
  const lease = granted === undefined ? request.lease : endpoint.leaseIds.idOf(granted.lease)
  const line = new WaitingLine(store, request.name)
  const key = line.prefix + lease.toString(16)
  const place = await line.enter(key, request.value, await endpoint.leaseIds.leaseOf(lease, call.options))
  try {
    const revision = await line.awaitTurn(place, signal)
    signal.throwIfAborted()
    return { place, lease, revision }
  } catch (error) {
    // If this fails too, the key is deleted when its lease ends.
    if (signal.aborted && !closing.aborted && hasLeader(endpoint)) await line.leave(place).catch(() => {})
    throw error
  }
}

/** Runs the operation only if the leader's key is still the one that its campaign created. */
function asLeader(
  call: EtcdCall,
  leader: Received<typeof leaderKey> | undefined,
  operation: (key: ByteString) => Operation,
): Promise<TxnReply> {
  if (leader === undefined) throw new GrpcError('unknown', '"leader" field must be provided')
  const { key, rev } = leader
  if (key === '') throw etcdError('emptyKey')
  const compare = [
    { target: 'createRevision', key, op: '=', value: capped(Math.max(rev, 0)) },
    { target: 'version', key, op: '>', value: 0 },
  ] as const
  return call.store.txn({ compare, then: [operation(key)] }, call.options)
}

async function leaderResponse(call: EtcdCall, kv: KeyValue, revision: number) {
  await call.endpoint.leaseIds.reach([kv])
  return { header: call.header(revision), kv: call.endpoint.leaseIds.show(kv) }
}
