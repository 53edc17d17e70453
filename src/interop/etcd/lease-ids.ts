// Translates between the store's leases and etcd's 64-bit lease ids. An id is either assigned, and computed from the
// lease, or chosen by a client, and recorded in a key. `own` is the store with the node's own permissions.
import { type ByteString, prefixRange } from '../../core/base/bytes.ts'
import type { CallOptions, KeyValue, LeaseId, WatchBatch } from '../../core/contracts/store.ts'
import { allUnder } from '../../cluster/node/system-store.ts'
import type { Watcher } from '../../cluster/store/watch-hub.ts'
import type { EndpointHost } from '../endpoints/endpoint-host.ts'

/** A store lease has the etcd id `assignedFrom + lease`, far from the small numbers that clients choose. */
const assignedFrom = 0x7000_0000_0000_0000n
const assignedCount = 2n ** 44n
/** The prefix of the keys that record the ids that clients have chosen. Each key is attached to its lease. */
export const chosenPrefix: ByteString = '/althing/etcd/leases/'
/** How many chosen ids of ended leases are remembered, for events and for reads of old revisions. */
const maxEnded = 10_000

/** A lease that never exists. */
export const unknownLease: LeaseId = Number.MAX_SAFE_INTEGER

export class LeaseIds {
  readonly #endpointHost: EndpointHost
  readonly #watcher: Watcher
  /** The chosen ids, as this node's replica has them. */
  readonly #chosen = new Map<LeaseId, bigint>()
  readonly #ended = new Map<LeaseId, bigint>()

  constructor(endpointHost: EndpointHost) {
    this.#endpointHost = endpointHost
    const { host } = endpointHost.node
    this.#replace(allUnder(host, chosenPrefix))
    // This watches the node's own replica, and so sees a change in the turn in which it is applied.
    this.#watcher = host.watches.add(
      { ...prefixRange(chosenPrefix), previous: true },
      { push: (batch) => this.#follow(batch) },
    )
  }

  close(): void {
    this.#watcher.close()
  }

  /** Returns a lease's id, or 0 for 0. The replica must have reached the lease's revision: see {@link reach}. */
  idOf(lease: LeaseId): bigint {
    if (lease === 0) return 0n
    return this.#chosen.get(lease) ?? this.#ended.get(lease) ?? assignedFrom + BigInt(lease)
  }

  /** Returns an id's lease: 0 for 0, and {@link unknownLease} for a chosen id that no lease has. */
  leaseOf(id: bigint, options: CallOptions): LeaseId | Promise<LeaseId> {
    if (id === 0n) return 0
    if (isAssigned(id)) return Number(id - assignedFrom)
    // Do not read this node's replica, because the id may have passed to another lease a moment ago.
    return this.#endpointHost.own
      .range({ key: chosenPrefix + id }, options)
      .then(({ kvs }) => kvs[0]?.lease || unknownLease)
  }

  isChosen(id: bigint): boolean {
    return id !== 0n && !isAssigned(id)
  }

  /** Gives a new lease the id that its client has chosen. Returns false if the id is taken. */
  async choose(id: bigint, lease: LeaseId, options: CallOptions): Promise<boolean> {
    if (isAssigned(id)) return false
    const key = chosenPrefix + id
    const isFree = { target: 'version', key, op: '=', value: 0 } as const
    const put = { op: 'put', key, value: new Uint8Array(0), lease } as const
    return (await this.#endpointHost.own.txn({ compare: [isFree], then: [put] }, options)).succeeded
  }

  /** Waits until {@link idOf} is right for these keys, which another node may have read at a later revision. */
  reach(kvs: readonly (KeyValue | undefined)[]): Promise<unknown> | undefined {
    const { revision } = this.#endpointHost.node.host.model
    const isBehind = kvs.some((kv) => kv !== undefined && kv.lease !== 0 && kv.modRevision > revision)
    return isBehind ? this.#endpointHost.caughtUp() : undefined
  }

  /** Returns the key with its lease's etcd id. */
  show(kv: KeyValue): Omit<KeyValue, 'lease'> & { readonly lease: number | bigint } {
    return kv.lease === 0 ? kv : { ...kv, lease: this.idOf(kv.lease) }
  }

  #replace(kvs: readonly KeyValue[]): void {
    for (const lease of this.#chosen.keys()) this.#end(lease)
    for (const kv of kvs) this.#add(kv)
  }

  #follow(batch: WatchBatch): true {
    if (batch.kind === 'resync') this.#replace(batch.kvs)
    for (const event of batch.kind === 'events' ? batch.events : []) {
      if (event.previous !== undefined) this.#end(event.previous.lease)
      if (event.type === 'put') this.#add(event.kv)
    }
    return true
  }

  /** Clients can write under the prefix too, so a key that is not an id is skipped. */
  #add({ key, lease }: KeyValue): void {
    const digits = key.slice(chosenPrefix.length)
    if (/^-?\d{1,19}$/.test(digits)) this.#chosen.set(lease, BigInt.asIntN(64, BigInt(digits)))
  }

  #end(lease: LeaseId): void {
    const id = this.#chosen.get(lease)
    if (id === undefined) return
    this.#chosen.delete(lease)
    this.#ended.set(lease, id)
    if (this.#ended.size > maxEnded) this.#ended.delete(this.#ended.keys().next().value as LeaseId)
  }
}

function isAssigned(id: bigint): boolean {
  return id > assignedFrom && id < assignedFrom + assignedCount
}
