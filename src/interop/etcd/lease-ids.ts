import { type ByteString, prefixRange } from '../../core/base/bytes.ts'
import type { CallOptions, KeyValue, LeaseId, WatchBatch } from '../../core/contracts/store.ts'
import { allUnder } from '../../cluster/node/system-store.ts'
import type { Watcher } from '../../cluster/store/watch-hub.ts'
import type { EndpointHost } from '../endpoints/endpoint-host.ts'
import { caughtUpCopy } from './own-copy.ts'

/** A lease of the store has the id `assignedFrom + lease`, far from the small numbers that clients choose. */
const assignedFrom = 0x7000_0000_0000_0000n
const assignedCount = 2n ** 44n
/** Followed by an id that a client has chosen. The key hangs on the lease that has this id. */
export const chosenPrefix: ByteString = '/althing/etcd/leases/'
/** Chosen ids of ended leases that are remembered, for events and reads of old revisions. */
const maxEnded = 10_000

/** A lease that never exists. */
export const unknownLease: LeaseId = Number.MAX_SAFE_INTEGER

/** The ids by which etcd's clients know the leases of the store. */
export class LeaseIds {
  readonly #endpointHost: EndpointHost
  readonly #watcher: Watcher
  /** As this node's copy has them. */
  readonly #chosen = new Map<LeaseId, bigint>()
  readonly #ended = new Map<LeaseId, bigint>()

  constructor(endpointHost: EndpointHost) {
    this.#endpointHost = endpointHost
    const { host } = endpointHost.node
    this.#replace(allUnder(host, chosenPrefix))
    // On this node's copy, so that it hears of a change in the turn in which that is applied.
    this.#watcher = host.watches.add(
      { ...prefixRange(chosenPrefix), previous: true },
      { push: (batch) => this.#follow(batch) },
    )
  }

  close(): void {
    this.#watcher.close()
  }

  /** 0 for 0. Right once this node's copy has the revision at which the lease was seen: see {@link reach}. */
  idOf(lease: LeaseId): bigint {
    if (lease === 0) return 0n
    return this.#chosen.get(lease) ?? this.#ended.get(lease) ?? assignedFrom + BigInt(lease)
  }

  /** 0 for 0, and {@link unknownLease} for a chosen id that no lease has. */
  leaseOf(id: bigint, options: CallOptions): LeaseId | Promise<LeaseId> {
    if (id === 0n) return 0
    if (isAssigned(id)) return Number(id - assignedFrom)
    // Not from this node's copy: the id may have passed to another lease a moment ago.
    return this.#endpointHost.own
      .range({ key: chosenPrefix + id }, options)
      .then(({ kvs }) => kvs[0]?.lease || unknownLease)
  }

  isChosen(id: bigint): boolean {
    return id !== 0n && !isAssigned(id)
  }

  /** Gives a new lease the id that its client has chosen. False when the id is taken. */
  async choose(id: bigint, lease: LeaseId, options: CallOptions): Promise<boolean> {
    if (isAssigned(id)) return false
    const key = chosenPrefix + id
    const { succeeded } = await this.#endpointHost.own.txn(
      {
        compare: [{ target: 'version', key, op: '=', value: 0 }],
        then: [{ op: 'put', key, value: new Uint8Array(0), lease }],
      },
      options,
    )
    return succeeded
  }

  /** Waits until {@link idOf} is right for these keys, which another node may have read. */
  reach(kvs: readonly (KeyValue | undefined)[]): Promise<unknown> | undefined {
    const { revision } = this.#endpointHost.node.host.model
    const isBehind = kvs.some((kv) => kv !== undefined && kv.lease !== 0 && kv.modRevision > revision)
    return isBehind ? caughtUpCopy(this.#endpointHost) : undefined
  }

  /** A key as etcd's clients see it. */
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

  /** Clients can write here too, so a key that is no id is passed over. */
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
