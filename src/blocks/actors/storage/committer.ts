// Commits a batch of actors' writes to one store ("home") exactly once. Each transaction compares the owners of its
// partitions, which fences a former host. It also advances its lane's gate, a key with the number of the last batch.
// So it can be resent after an unknown outcome: only one copy applies, and the gate shows whether one has.
import { Backoff } from '../../../core/base/backoff.ts'
import { bytesFromText, textFromBytes } from '../../../core/base/bytes.ts'
import { kvsOf } from '../../../core/block/key-operations.ts'
import { type AlthingError, asAlthingError } from '../../../core/contracts/errors.ts'
import type { LeaseId, Operation, TxnRequest } from '../../../core/contracts/store.ts'
import { pause } from '../../../core/contracts/waiting.ts'
import { EntryLeases } from '../../../core/leases/entry-leases.ts'
import { actorLimits } from '../actor-parts.ts'
import type { Silo } from '../hosting/silo.ts'
import { receiptStepMs } from '../receipts/receipts.ts'
import { Gates } from './gates.ts'
import { type HomeLink, isRefusal } from './home-link.ts'
import type { Write } from './write.ts'

interface RecordLeases {
  readonly receipts: LeaseId
  readonly results: LeaseId | undefined
}

/** A store limits the keys on one lease, and deletes them all in one step, during which it serves nobody. */
const receiptsPerLease = 2_000
const retryPauses = { minMs: 20, maxMs: 500 }

export class Committer {
  readonly #silo: Silo
  readonly #home: HomeLink
  readonly #gates: Gates
  readonly #resultLeases: EntryLeases
  #receiptLease: { readonly id: LeaseId; readonly askedMs: number; keysLeft: number } | undefined
  #granting: Promise<LeaseId> | undefined

  constructor(silo: Silo, home: HomeLink) {
    this.#home = home
    this.#gates = new Gates(silo, home)
    this.#silo = silo
    this.#resultLeases = new EntryLeases(home.store, silo.world)
  }

  // Sends batch `number` until its outcome is known: 'stored', 'displaced' if a partition has moved to another store,
  // or the store's refusal. Any other string is the reason to give up the host's lease.
  async commit(writes: readonly Write[], lane: number, number: number): Promise<string | AlthingError> {
    const { store, world, kind } = this.#silo
    const home = this.#home
    const resultCount = countUnder(kind.keys.results, writes)
    const summaries = this.#summarize(writes, number)
    let backoff: Backoff | undefined
    let mayBeStored = false
    const endMs = world.clock.monotonicMs() + actorLimits.maxTimeoutMs + (world.maxOutageMs ?? 0)
    while (!this.#silo.signal.aborted) {
      let isSent = false
      try {
        if (!this.#gates.isReady(lane)) await this.#gates.create(lane)
        const results =
          resultCount > 0
            ? await this.#resultLeases.leaseFor(Math.max(...writes.map(({ keepMs }) => keepMs)), resultCount)
            : undefined
        const receipts = this.#freshReceiptLease(writes) ?? (await home.timed(this.#grantReceiptLease()))
        for (const send of summaries.splice(0)) send(receipts)
        isSent = true
        const request = this.#transaction(writes, number, { receipts, results })
        let gate = await this.#send(lane, number, request, writes)
        // A partition may move back. So close the gate, with the negated number, against a copy still in flight.
        if (gate !== number && writes.some(({ actor }) => actor.partition.store.canMove))
          gate = await this.#send(lane, -number, {})
        if (Math.abs(gate) !== number) return 'another host has taken over its actors'
        this.#gates.passed(lane, gate)
        return gate === number ? 'stored' : 'displaced'
      } catch (thrown) {
        const error = asAlthingError(thrown)
        if (error.code === 'closed') return error.message
        if (error.code === 'lease-not-found') {
          this.#receiptLease = undefined
          this.#resultLeases.forget()
        } else if (isRefusal(error))
          return mayBeStored ? `the outcome of a write is unknown: ${error.message}` : error
        mayBeStored ||= isSent && error.outcome !== 'none'
        const hasMoved = writes.some(({ actor }) => actor.partition.store.hasLeft(home))
        if (hasMoved && !mayBeStored) return 'displaced'
        // The outage of one home must not end the actors of the others.
        if (world.clock.monotonicMs() > endMs && (hasMoved || home.store === store))
          return `a write keeps failing: ${error.message}`
      }
      backoff ??= new Backoff(world.random, retryPauses)
      await pause(world, backoff.nextMs(), this.#silo.signal)
    }
    return 'ended'
  }

  // Returns functions that send the receipt summaries that are due. A summary names every receipt that its records
  // may hold, so it is true whichever of them are stored. Losing one only makes the next takeover read more.
  #summarize(writes: readonly Write[], number: number): ((lease: LeaseId) => void)[] {
    const { nowMs } = this.#silo
    const message = 'could not store a receipt summary, so the next takeover may be slower'
    const due: ((lease: LeaseId) => void)[] = []
    for (const { actor, fence, receiptBytes, receiptNames } of writes) {
      if (receiptBytes === 0 || fence !== undefined) continue
      const { receiptLog, isOwned } = actor.partition.store
      const summary = receiptLog.begin(number, receiptBytes, nowMs)
      for (const name of receiptNames) receiptLog.add(name)
      if (summary === undefined) continue
      due.push((lease) => {
        const request = { compare: [isOwned], then: [{ op: 'put', ...summary, lease } as const] }
        this.#home.txn(request).catch((error: unknown) => this.#silo.report(message, error))
      })
    }
    return due
  }

  /** Sends a transaction through the lane's gate. Returns the number that the gate holds afterwards. */
  async #send(
    lane: number,
    number: number,
    request: TxnRequest,
    writes: readonly Write[] = [],
  ): Promise<number> {
    const { store } = this.#home
    const reply = await this.#home.timed(store.txn(this.#gates.guard(lane, number, request)))
    const { succeeded, revision } = reply
    this.#home.saw(revision)
    if (succeeded) for (const write of writes) write.revision = revision
    return succeeded ? number : Number(textFromBytes(kvsOf(reply)[0]?.value ?? new Uint8Array()))
  }

  /** Builds one transaction from the writes and their receipts. It succeeds only while this host owns them. */
  #transaction(writes: readonly Write[], number: number, leases: RecordLeases): TxnRequest {
    const { keys } = this.#silo.kind
    const owned = writes.filter(({ fence }) => fence === undefined)
    const compare = [...new Set(owned.map(({ actor }) => actor.partition.store.isOwned))]
    const then: Operation[] = []
    const receipts = new Map<string, string>()
    for (const write of writes) {
      const { fence, spans } = write
      const { store } = write.actor.partition
      if (fence !== undefined) compare.push(...fence.compare)
      if (write.receipts !== '') {
        const key = fence?.receiptKey ?? store.receiptLog.keyOf(number)
        receipts.set(key, (receipts.get(key) ?? '') + write.receipts)
      }
      if (spans !== undefined) for (const span of spans) then.push({ op: 'delete', ...span })
      for (const [given, value] of write.values) {
        const key = store.keyOf(given)
        if (value === undefined) then.push({ op: 'delete', key })
        else if (given.startsWith(keys.results)) then.push({ op: 'put', key, value, lease: leases.results })
        else then.push({ op: 'put', key, value })
      }
    }
    for (const [key, lines] of receipts)
      then.push({ op: 'put', key, value: bytesFromText(lines), lease: leases.receipts })
    return { compare, then }
  }

  /** The lease for receipts, if it is still usable. Nobody renews it, so receipts expire even without hosts. */
  #freshReceiptLease(writes: readonly Write[]): LeaseId | undefined {
    if (this.#receiptLease === undefined) return undefined
    const ageMs = this.#silo.world.clock.monotonicMs() - this.#receiptLease.askedMs
    this.#receiptLease.keysLeft -= new Set(writes.map(({ receiptGroup }) => receiptGroup)).size
    if (ageMs > receiptStepMs || this.#receiptLease.keysLeft < 0) return undefined
    // A busy host fetches the next lease early. If that fails, the write that needs it asks again.
    if (ageMs > receiptStepMs * 0.8 || this.#receiptLease.keysLeft < receiptsPerLease * 0.2)
      this.#grantReceiptLease().catch(() => {})
    return this.#receiptLease.id
  }

  #grantReceiptLease(): Promise<LeaseId> {
    const askedMs = this.#silo.world.clock.monotonicMs()
    this.#granting ??= this.#home.store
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
