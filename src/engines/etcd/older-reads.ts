import { type AlthingError, isAlthingError, withOutcome } from '../../core/contracts/errors.ts'
import type { CallOptions, Operation, TxnReply } from '../../core/contracts/store.ts'
import { isReadOnly, type TxnMutation } from '../../core/model/txn.ts'
import { type EtcdCalls, unary } from './calls.ts'
import { etcdRangeRequest } from './key-ranges.ts'
import { type EtcdOperationResponse, type EtcdTxnResponse, methods } from './messages.ts'
import type { RangeReader } from './range-reader.ts'
import { revisionOf, txnReplyOf } from './txn-plan.ts'

/** A branch of the transaction: the operations to send, and the results of the reads that were made earlier. */
interface Branch {
  readonly sent: readonly Operation[]
  /** The results, by the index of their operation. */
  readonly found: ReadonlyMap<number, EtcdOperationResponse>
  /** Set if one of the reads failed, and the branch with it. */
  readonly refusal?: { readonly revision: number; readonly error: AlthingError }
}

/**
 * Whether the transaction both writes and reads at an explicit revision. etcd must never get one: if that revision
 * cannot be read, one member refuses it while the others apply it, and their data diverges
 * (https://github.com/etcd-io/etcd/issues/18667, in all releases).
 */
export function writesAndReadsOlder(txn: TxnMutation): boolean {
  return !isReadOnly(txn) && [...txn.then, ...txn.else].some(statesRevision)
}

/**
 * Runs such a transaction safely: it makes the reads of past revisions first, since those cannot change, and sends
 * the rest. A branch with a failed read is sent empty, so that the comparisons still decide whether the call fails.
 */
export class OlderReads {
  readonly #calls: EtcdCalls
  readonly #reader: RangeReader

  constructor(calls: EtcdCalls, reader: RangeReader) {
    this.#calls = calls
    this.#reader = reader
  }

  /** `remaining` gives each call the rest of one shared timeout. */
  async txn(
    txn: TxnMutation,
    remaining: () => CallOptions,
    send: (plain: TxnMutation) => Promise<EtcdTxnResponse>,
  ): Promise<TxnReply> {
    for (;;) {
      const [then, otherwise] = await this.#readFirst(txn, remaining)
      const response = await send({ ...txn, then: then.sent, else: otherwise.sent })
      const { refusal, sent, found } = response.succeeded ? then : otherwise
      if (refusal === undefined) {
        return txnReplyOf(txn, { ...response, responses: merged(response.responses, sent.length, found) })
      }
      // A revision that was in the future at the read may exist by now, so read again.
      const existsNow = refusal.error.code === 'future-revision' && revisionOf(response) >= refusal.revision
      if (!existsNow) throw withOutcome(refusal.error, 'none')
    }
  }

  async #readFirst(
    txn: TxnMutation,
    remaining: () => CallOptions,
  ): Promise<readonly [then: Branch, otherwise: Branch]> {
    try {
      return [await this.#branch(txn.then, remaining), await this.#branch(txn.else, remaining)]
    } catch (error) {
      throw isAlthingError(error) ? withOutcome(error, 'none') : error
    }
  }

  async #branch(operations: readonly Operation[], remaining: () => CallOptions): Promise<Branch> {
    const found = new Map<number, EtcdOperationResponse>()
    for (const [index, operation] of operations.entries()) {
      if (!statesRevision(operation)) continue
      const { revision } = operation
      try {
        const attempt = unary(methods.range, etcdRangeRequest(operation, false))
        const range = await this.#calls.read(attempt, remaining())
        found.set(index, { range } as EtcdOperationResponse)
      } catch (error) {
        if (!isAlthingError(error, 'compacted') && !isAlthingError(error, 'future-revision')) throw error
        const explained = await this.#reader.explained(error, operation, remaining())
        return { sent: [], found, refusal: { revision, error: explained as AlthingError } }
      }
    }
    return { sent: operations.filter((operation) => !statesRevision(operation)), found }
  }
}

export type OlderRead = Operation & { readonly op: 'range'; readonly revision: number }

export function statesRevision(operation: Operation): operation is OlderRead {
  return operation.op === 'range' && operation.revision !== undefined && operation.revision !== 0
}

/** Merges the first `count` answers with the earlier results, in the branch's order. */
function merged(
  answers: readonly EtcdOperationResponse[],
  count: number,
  found: ReadonlyMap<number, EtcdOperationResponse>,
): EtcdOperationResponse[] {
  const left = answers.slice(0, count)
  return Array.from(
    { length: left.length + found.size },
    (_, index) => found.get(index) ?? (left.shift() as EtcdOperationResponse),
  )
}
