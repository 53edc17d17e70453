import { isPresent } from '../../../core/block/key-operations.ts'
import { Backoff } from '../../../core/base/backoff.ts'
import { bytesFromText, equalBytes } from '../../../core/base/bytes.ts'
import { type AlthingError, asAlthingError } from '../../../core/contracts/errors.ts'
import type { Compare, LeaseId, Operation, TxnRequest } from '../../../core/contracts/store.ts'
import { pause } from '../../../core/contracts/waiting.ts'
import { EntryLeases } from '../../../core/leases/entry-leases.ts'
import { actorLimits, type ActorParts } from '../actor-parts.ts'
import { laneCount } from './batcher.ts'
import type { OwnerReads } from './owner-reads.ts'
import { receiptStepMs } from './receipts.ts'
import type { Write } from './write.ts'

export interface CommitterOptions {
  readonly host: string
  readonly lease: LeaseId
  readonly signal: AbortSignal
  readonly reads: OwnerReads
}

interface RecordLeases {
  readonly receipts: LeaseId
  readonly results: LeaseId | undefined
}

/** Stores bound the keys on one lease, and a fast disk reaches that bound within seconds. */
const receiptsPerLease = 4_000
const pauses = { minMs: 20, maxMs: 500 }

/**
 * Brings a batch of writes into the store exactly once.
 *
 * Each transaction compares the owners of its partitions, which fences a former host. It also moves the gate of its lane from the last number to its own. So it
 * can be sent again after an unknown outcome: only one copy applies, and the gate tells whether one has.
 */
export class Committer {
  readonly #parts: ActorParts
  readonly #options: CommitterOptions
  readonly #gates = Array.from({ length: laneCount }, () => 0)
  readonly #resultLeases: EntryLeases
  #count = 0
  #receiptLease: { readonly id: LeaseId; readonly askedMs: number; keysLeft: number } | undefined
  #granting: Promise<LeaseId> | undefined

  constructor(parts: ActorParts, options: CommitterOptions) {
    this.#parts = parts
    this.#options = options
    this.#resultLeases = new EntryLeases(parts.store, parts.world)
  }

  /** Resolves to `stored`, to the store's refusal, or to the reason for giving up the lease. */
  async commit(writes: readonly Write[], lane: number): Promise<string | AlthingError> {
    const { store, world, kind } = this.#parts
    const resultCount = countUnder(kind.keys.results, writes)
    const number = ++this.#count
    let backoff: Backoff | undefined
    let mayBeStored = false
    const endMs = world.clock.monotonicMs() + actorLimits.timeoutMsMax
    while (!this.#options.signal.aborted) {
      let isSent = false
      try {
        const results =
          resultCount > 0
            ? await this.#resultLeases.leaseFor(Math.max(...writes.map(({ keepMs }) => keepMs)), resultCount)
            : undefined
        const receipts = this.#freshReceiptLease(writes) ?? (await this.#grantReceiptLease())
        isSent = true
        const { succeeded, replies, revision } = await store.txn(
          this.#transaction(writes, lane, number, { receipts, results }),
        )
        const gate = replies[0]?.op === 'range' ? replies[0].kvs[0] : undefined
        if (!succeeded && !(gate !== undefined && equalBytes(gate.value, gateValue(number))))
          return 'another host has taken over its actors'
        this.#gates[lane] = number
        this.#options.reads.saw(revision)
        return 'stored'
      } catch (thrown) {
        const error = asAlthingError(thrown)
        if (error.code === 'closed') return error.message
        if (error.code === 'lease-not-found') {
          this.#receiptLease = undefined
          this.#resultLeases.forget()
        } else if (isRefusal(error))
          return mayBeStored ? `the outcome of a write is unknown: ${error.message}` : error
        mayBeStored ||= isSent && error.outcome !== 'none'
        if (world.clock.monotonicMs() > endMs) return `a write keeps failing: ${error.message}`
      }
      backoff ??= new Backoff(world.random, pauses)
      await pause(world, backoff.nextMs(), this.#options.signal)
    }
    return 'ended'
  }

  #transaction(writes: readonly Write[], lane: number, number: number, leases: RecordLeases): TxnRequest {
    const { keys } = this.#parts.kind
    const { host, lease } = this.#options
    const key = `${keys.gates}${host}/${lane}`
    const last = this.#gates[lane] as number
    const compare: Compare[] = [
      last === 0
        ? { target: 'version', key, op: '=', value: 0 }
        : { target: 'value', key, op: '=', value: gateValue(last) },
    ]
    const owned = writes.filter(({ fence }) => fence === undefined)
    for (const { index, token } of new Set(owned.map(({ cell }) => cell.partition)))
      compare.push({ target: 'createRevision', key: keys.owner(index), op: '=', value: token })
    const then: Operation[] = [{ op: 'put', key, value: gateValue(number), lease }]
    let receipts = ''
    for (const write of writes) {
      const { fence, spans } = write
      if (fence === undefined) receipts += write.receipts
      else {
        compare.push(isPresent(fence.key), fence.noLegacyHost)
        if (write.receipts !== '')
          then.push({
            op: 'put',
            key: fence.receiptKey,
            value: bytesFromText(write.receipts),
            lease: leases.receipts,
          })
      }
      if (spans !== undefined) for (const span of spans) then.push({ op: 'delete', ...span })
      for (const [key, value] of write.values) {
        if (value === undefined) then.push({ op: 'delete', key })
        else if (key.startsWith(keys.results)) then.push({ op: 'put', key, value, lease: leases.results })
        else then.push({ op: 'put', key, value })
      }
    }
    if (receipts !== '') {
      const value = bytesFromText(receipts)
      then.push({ op: 'put', key: `${keys.receipts}${host}/${number}`, value, lease: leases.receipts })
    }
    return { compare, then, else: [{ op: 'range', key }] }
  }

  /** Receipts hang on leases that nobody renews, so the store removes them even when all hosts are gone. */
  #freshReceiptLease(writes: readonly Write[]): LeaseId | undefined {
    if (this.#receiptLease === undefined) return undefined
    const ageMs = this.#parts.world.clock.monotonicMs() - this.#receiptLease.askedMs
    this.#receiptLease.keysLeft -= 1 + writes.filter(({ fence }) => fence !== undefined).length
    if (ageMs > receiptStepMs || this.#receiptLease.keysLeft < 0) return undefined
    // A busy host has the next one ready. If that fails, the write that needs it asks again.
    if (ageMs > receiptStepMs * 0.8) this.#grantReceiptLease().catch(() => {})
    return this.#receiptLease.id
  }

  #grantReceiptLease(): Promise<LeaseId> {
    const { store, world } = this.#parts
    const askedMs = world.clock.monotonicMs()
    this.#granting ??= store
      .grantLease({ ttlMs: actorLimits.receiptMs + receiptStepMs })
      .then(({ lease }) => {
        this.#receiptLease = { id: lease, askedMs, keysLeft: receiptsPerLease }
        return lease
      })
      .finally(() => {
        this.#granting = undefined
      })
    return this.#granting
  }
}

function countUnder(prefix: string, writes: readonly Write[]): number {
  let count = 0
  for (const { values } of writes) for (const key of values.keys()) if (key.startsWith(prefix)) count++
  return count
}

function isRefusal({ code, retryable, outcome }: AlthingError): boolean {
  return !retryable && outcome !== 'unknown' && code !== 'session-expired'
}

function gateValue(number: number): Uint8Array {
  return bytesFromText(String(number))
}
