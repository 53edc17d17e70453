// A shard's side of two-phase commit: the transactions that hold locks on it, and the decisions that it keeps.
import type { KeyRange } from '../../../core/contracts/store.ts'
import { rangeEnd } from '../../../core/model/key-space.ts'
import type { TxnMutation } from '../../../core/model/txn.ts'
import type { SessionStamp } from '../../../core/model/types.ts'
import type { StampedTxn } from './shard-requests.ts'

/** The ranges that a transaction may read and write, whichever branch it takes. */
export interface Footprint {
  readonly reads: readonly KeyRange[]
  readonly writes: readonly KeyRange[]
}

/** This shard's part of a cross-shard transaction. Its footprint stays locked until it is finished or aborted. */
export interface PreparedTxn {
  readonly id: string
  /** The shard that records the decision. */
  readonly primary: number
  /** The transaction's writes get a revision above this one. */
  readonly revision: number
  readonly txn: StampedTxn
}

/** A commit decision, which the primary keeps until the other shards have applied it. No decision means abort. */
export interface Decision {
  readonly id: string
  readonly revision: number
  readonly succeeded: boolean
  readonly others: readonly number[]
}

/**
 * Builds a transaction id. The stamp of the primary's `prepare` lets an abort reject that command if it arrives late.
 * The secret is known only to the client and the cluster.
 */
export function txnId({ session, sequence }: SessionStamp, secret: string): string {
  return `${session}.${sequence}.${secret}`
}

export function stampOfTxn(id: string): SessionStamp {
  const [session = 0, sequence = 0] = id
    .split('.')
    .map((part) => (/^\d{1,15}$/.test(part) ? Number(part) : 0))
  return { session, sequence, acknowledged: 0 }
}

export function footprintOf(txn: TxnMutation): Footprint {
  const reads: KeyRange[] = txn.compare.map(({ key }) => ({ key }))
  const writes: KeyRange[] = []
  for (const operation of txn.else.length === 0 ? txn.then : [...txn.then, ...txn.else]) {
    if (operation.op === 'range') reads.push(operation)
    else writes.push(operation.op === 'put' ? { key: operation.key } : operation)
  }
  return { reads, writes }
}

/** A shard's prepared transactions, which act as its lock table. */
export class PreparedTxns {
  readonly #byId = new Map<string, { readonly prepared: PreparedTxn; readonly footprint: Footprint }>()

  get size(): number {
    return this.#byId.size
  }

  get all(): PreparedTxn[] {
    return [...this.#byId.values()].map(({ prepared }) => prepared)
  }

  add(prepared: PreparedTxn): void {
    this.#byId.set(prepared.id, { prepared, footprint: footprintOf(prepared.txn) })
  }

  take(id: string): PreparedTxn | undefined {
    const entry = this.#byId.get(id)
    this.#byId.delete(id)
    return entry?.prepared
  }

  conflictsWith(wanted: Footprint): boolean {
    for (const { footprint } of this.#byId.values()) if (conflict(footprint, wanted)) return true
    return false
  }

  /** Returns the revision up to which no prepared transaction can change the range. */
  settledRevision(range: KeyRange): number {
    let revision = Number.POSITIVE_INFINITY
    for (const { prepared, footprint } of this.#byId.values())
      if (overlap(footprint.writes, [range])) revision = Math.min(revision, prepared.revision)
    return revision
  }
}

/** Whether one footprint writes what the other reads or writes. */
export function conflict(a: Footprint, b: Footprint): boolean {
  return overlap(a.writes, b.reads) || overlap(a.writes, b.writes) || overlap(a.reads, b.writes)
}

function overlap(some: readonly KeyRange[], others: readonly KeyRange[]): boolean {
  return some.some((a) => others.some((b) => beginsBeforeEnd(a, b) && beginsBeforeEnd(b, a)))
}

function beginsBeforeEnd({ key }: KeyRange, other: KeyRange): boolean {
  const end = rangeEnd(other)
  return end === null || key < end
}
