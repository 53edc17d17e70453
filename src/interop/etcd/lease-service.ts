// etcd's Lease service, on the store's leases. etcd counts in seconds, and `lease-ids.ts` translates its ids.
import type { RightSet } from '../../cluster/access/grants.ts'
import { needAny, needRange } from '../../cluster/access/requirements.ts'
import { isAlthingError } from '../../core/contracts/errors.ts'
import { type LeaseId, type LeaseStatus, storeLimits } from '../../core/contracts/store.ts'
import { pause } from '../../core/contracts/waiting.ts'
import { methods } from '../../engines/etcd/messages.ts'
import type { EtcdCall, ResponseHeader } from './etcd-call.ts'
import { etcdError, statusOf } from './etcd-status.ts'
import { chosenPrefix } from './lease-ids.ts'
import { admitted, type Handler, type Send, twoWayStream, unary } from './service.ts'

interface Renewal {
  readonly header: ResponseHeader
  readonly id: bigint
  readonly ttl: number
}

/** The shortest TTL that etcd grants with its default timing. */
const minTtlSeconds = 2
/** A client renews all its leases on one stream, and each renewal waits for a quorum. */
const maxRenewalsInFlight = 256
const leaderSearch = { attemptsMax: 50, pauseMs: 100 }

export const leaseService: readonly Handler[] = [
  admitted(methods.leaseGrant, async (request, call) => {
    const { leaseIds, endpointHost } = call.endpoint
    const ttl = Math.max(request.ttl, minTtlSeconds)
    if (ttl * 1_000 > storeLimits.leaseTtlMsMax) throw etcdError('leaseTtlTooLarge')
    const { lease } = await call.store.grantLease({ ttlMs: ttl * 1_000 }, call.options)
    if (request.id === 0n) return { header: call.header(), id: leaseIds.idOf(lease), ttl }
    if (await leaseIds.choose(request.id, lease, call.options))
      return { header: call.header(), id: request.id, ttl }
    await endpointHost.own.revokeLease(lease, call.options)
    throw etcdError('leaseExists')
  }),

  unary(methods.leaseRevoke, async ({ id }, call) => {
    const { leaseIds, endpointHost } = call.endpoint
    const lease = await leaseWithId(id, call)
    if (!leaseIds.isChosen(id))
      return { header: call.header((await call.store.revokeLease(lease, call.options)).revision) }
    // Revoking needs write permission on the lease's keys. The caller need not have it for the key that records the id.
    const keys = await keysOf(lease, call)
    const rights = requireLeaseRights(call)
    for (const key of keys) needRange(rights, 'write', { key })
    return { header: call.header((await endpointHost.own.revokeLease(lease, call.options)).revision) }
  }),

  twoWayStream(methods.leaseKeepAlive, keepAlive),

  unary(methods.leaseTimeToLive, async ({ id, keys: wantsKeys }, call) => {
    const rights = requireLeaseRights(call)
    const status = id === 0n ? undefined : await statusFromLeader(await leaseWithId(id, call), call)
    if (status === undefined) return { header: call.header(), id, ttl: -1 }
    const keys = wantsKeys ? await keysOf(status.lease, call) : []
    return {
      header: call.header(),
      id,
      ttl: Math.floor((status.remainingMs ?? 0) / 1_000),
      grantedTtl: Math.ceil(status.ttlMs / 1_000),
      keys: keys.filter((key) => rights.covers('read', { key })),
    }
  }),

  unary(methods.leaseLeases, async (_, call) => {
    const replica = await call.endpoint.endpointHost.caughtUp()
    requireLeaseRights(call)
    const leases = Array.from(replica.leaseTtls(), ({ lease }) => ({
      id: call.endpoint.leaseIds.idOf(lease),
    }))
    return { header: call.header(), leases }
  }),
]

/** Returns the caller's permissions. Throws `permission-denied` if it may not use leases. */
function requireLeaseRights({ node, principal }: EtcdCall): RightSet {
  const rights = node.access.principal(principal).rightsIn(undefined)
  needAny(rights, 'lease')
  return rights
}

async function leaseWithId(id: bigint, call: EtcdCall): Promise<LeaseId> {
  if (id === 0n) throw etcdError('leaseNotFound')
  return await call.endpoint.leaseIds.leaseOf(id, call.options)
}

async function keysOf(lease: LeaseId, call: EtcdCall): Promise<readonly string[]> {
  const replica = await call.endpoint.endpointHost.caughtUp()
  return replica.lease(lease)?.keys.filter((key) => !key.startsWith(chosenPrefix)) ?? []
}

/** Reads a lease's remaining time. Only the leader knows it, so this retries while another node answers. */
async function statusFromLeader(lease: LeaseId, call: EtcdCall): Promise<LeaseStatus | undefined> {
  const { own, world } = call.endpoint.endpointHost
  for (let attempts = 0; attempts < leaderSearch.attemptsMax && !call.grpc.isEnded; attempts++) {
    const status = await own.lease(lease, call.options)
    if (status === undefined || status.remainingMs !== undefined) return status
    await pause(world, leaderSearch.pauseMs, call.signal)
  }
  throw etcdError('noLeader')
}

/** Renews leases concurrently, and answers in the order of the requests. */
async function keepAlive(
  requests: AsyncIterable<{ readonly id: bigint }>,
  send: Send<Renewal>,
  call: EtcdCall,
): Promise<void> {
  const inFlight: Promise<void>[] = []
  for await (const { id } of requests) {
    const answer = Promise.all([renew(id, call), inFlight.at(-1)]).then(
      ([renewal]) => send(renewal),
      (error: unknown) => call.grpc.fail(statusOf(error)),
    )
    inFlight.push(answer)
    if (inFlight.length >= maxRenewalsInFlight) await inFlight.shift()
  }
  await inFlight.at(-1)
}

/** Renews one lease. One that has ended is answered with a TTL of 0. */
async function renew(id: bigint, call: EtcdCall): Promise<Renewal> {
  try {
    const lease = await call.endpoint.leaseIds.leaseOf(id, call.options)
    const ttlMs = lease === 0 ? 0 : (await call.store.keepLeaseAlive(lease, call.options)).ttlMs
    return { header: call.header(), id, ttl: Math.ceil(ttlMs / 1_000) }
  } catch (error) {
    if (!isAlthingError(error, 'lease-not-found')) throw error
    return { header: call.header(), id, ttl: 0 }
  }
}
