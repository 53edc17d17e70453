import type { CallOptions, Compare, Operation, TxnReply, TxnRequest } from '../contracts/store.ts'
import { endTxn, type EndWrites } from '../store/user-txn.ts'
import type { ExclusiveHold } from './exclusive-hold.ts'
import { type Fence, type FencedTxnRequest, fenceCompare, staleToken } from './fencing.ts'
import { callOptions } from '../contracts/known-options.ts'

/** Something held under a lease and a fencing token: a lock, permits, a leadership or a cron run. */
export interface Right {
  /**
   * Fires with a `lost` error before another process can take over. After a forced release, it fires as soon as the
   * store reports it. It does not fire on a normal release.
   */
  readonly lost: AbortSignal
  /** Returns the time until which ownership is currently certain, in milliseconds on the monotonic clock. */
  validUntilMs(): number
  /** Builds a transaction that applies these writes only while you are still the holder. */
  guard(operations: readonly Operation[]): TxnRequest
  /** Builds a transaction that applies these writes only while you are still the holder. */
  guard(writes: EndWrites): TxnRequest
  /** Runs a fenced transaction. If you are no longer the holder, it rejects with `stale-token` and changes nothing. */
  txn(request: FencedTxnRequest, options?: CallOptions): Promise<TxnReply>
  /** Runs a fenced transaction. If you are no longer the holder, it rejects with `stale-token` and changes nothing. */
  txn(transaction: TxnRequest, options?: CallOptions): Promise<TxnReply>
}

/** A lock, permit, leadership or cron run that a single store key represents. */
export interface KeyRight extends Right {
  /** The key and fencing token. Pass it as the `fence` option of a write, or to an external resource. */
  readonly fence: Fence
  /** Returns a transaction condition that is true only while you are the holder. */
  compare(): Compare
}

/** The base class of lock and leadership handles. Several may share one hold, and each is released separately. */
export class RightHandle implements KeyRight {
  readonly #hold: ExclusiveHold
  #isGivenUp = false

  constructor(hold: ExclusiveHold) {
    this.#hold = hold
  }

  get token(): number {
    return this.fence.token
  }

  get fence(): Fence {
    return this.#hold.fence
  }

  get isHeld(): boolean {
    return !this.#isGivenUp && this.#hold.isHeld
  }

  get lost(): AbortSignal {
    return this.#hold.lost
  }

  validUntilMs(): number {
    return this.#hold.validUntilMs()
  }

  compare(): Compare {
    return fenceCompare(this.fence)
  }

  guard(operations: EndWrites): TxnRequest {
    const { compare, then } = endTxn(operations)
    return { compare: [this.compare(), ...compare], then }
  }

  async txn(request: TxnRequest, options?: CallOptions): Promise<TxnReply> {
    this.assertNotGivenUp()
    return await this.#hold.txn(request, callOptions(options))
  }

  /** Marks this handle as released. Returns true at the first call. */
  protected giveUp(): boolean {
    const isFirst = !this.#isGivenUp
    this.#isGivenUp = true
    return isFirst
  }

  protected assertNotGivenUp(): void {
    if (this.#isGivenUp) throw staleToken(this.fence)
  }
}
