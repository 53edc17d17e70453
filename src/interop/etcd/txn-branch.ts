// Translates etcd's ranges, puts and deletes to one branch of a store transaction, and its replies back.
import type {
  KeyRange,
  KeyValue,
  Operation,
  OperationReply,
  RangeRequest,
  TxnReply,
} from '../../core/contracts/store.ts'
import type { ReceivedOperation, SentOperationResponse } from '../../engines/etcd/messages.ts'
import { rangeEnd } from '../../core/model/key-space.ts'
import { ownKeyPrefix } from '../../core/contracts/own-names.ts'
import { deletableParts } from '../../core/store/own-keys.ts'
import type { EtcdCall } from './etcd-call.ts'
import { GrpcError } from './grpc/grpc-error.ts'
import { isCut, keyRangeOf, rangeResponseOf, readRest, storeRangeOf } from './ranges.ts'

type ReplyTo<Op> = Extract<OperationReply, { op: Op }>

/** One of etcd's operations, and the range of store operations that it was translated to. */
interface Step {
  readonly operation: ReceivedOperation
  readonly from: number
  readonly to: number
}

const unreadableRange =
  'althing: the transaction was applied, but a range between its writes is too large to return; read that range in a separate request'

export class Branch {
  readonly operations: Operation[] = []
  readonly #call: EtcdCall
  readonly #steps: Step[] = []

  private constructor(call: EtcdCall) {
    this.#call = call
  }

  // The caller has filled in the values for `ignoreValue`, and checked that the keys for `ignoreLease` exist.
  static async of(call: EtcdCall, etcdOperations: readonly ReceivedOperation[]): Promise<Branch> {
    const branch = new Branch(call)
    const { operations } = branch
    for (const operation of etcdOperations) {
      const from = operations.length
      if (operation.range !== undefined) operations.push({ op: 'range', ...storeRangeOf(operation.range) })
      if (operation.delete !== undefined)
        branch.#addDelete(keyRangeOf(operation.delete), operation.delete.prevKv)
      if (operation.put !== undefined) {
        const { key, value, prevKv, ignoreLease } = operation.put
        call.assertMayPut(key)
        const lease = ignoreLease
          ? 'keep'
          : await call.endpoint.leaseIds.leaseOf(operation.put.lease, call.options)
        operations.push({ op: 'put', key, value, lease, previous: prevKv })
      }
      branch.#steps.push({ operation, from, to: operations.length })
    }
    return branch
  }

  /** Returns a response for each of etcd's operations. As in etcd, each has the revision reached by then. */
  async responses(txnReply: Pick<TxnReply, 'revision' | 'replies'>): Promise<SentOperationResponse[]> {
    const { revision, replies } = txnReply
    const call = this.#call
    const { leaseIds } = call.endpoint
    const firstChange = replies.findIndex(isChange)
    const responses: SentOperationResponse[] = []
    for (const { operation, from, to } of this.#steps) {
      const header = { revision: firstChange >= to ? revision - 1 : revision }
      if (operation.range !== undefined) {
        const result = await this.#fullRange(from, replies, revision)
        await leaseIds.reach(result.kvs)
        responses.push({ range: rangeResponseOf(call, operation.range, result, header) })
        continue
      }
      const stepReplies = replies.slice(from, to)
      const previous = stepReplies.flatMap(previousOf)
      await leaseIds.reach(previous)
      const prevKvs = previous.map((kv) => leaseIds.show(kv))
      const deleted = stepReplies.reduce((sum, reply) => sum + (reply.op === 'delete' ? reply.deleted : 0), 0)
      if (operation.put === undefined) responses.push({ delete: { header, deleted, prevKvs } })
      else responses.push({ put: { header, prevKv: prevKvs[0] } })
    }
    return responses
  }

  /** Adds a delete, less what earlier ones cover, because the store refuses deletes that overlap. */
  #addDelete(range: KeyRange, previous: boolean): void {
    let parts = isOfOneBlock(range) && this.#call.mayBeAlthing ? [range] : deletableParts(range)
    for (const earlier of this.operations)
      if (earlier.op === 'delete' && overlap(range, earlier))
        parts = parts.flatMap((part) => without(part, earlier))
    for (const part of parts) this.operations.push({ op: 'delete', ...part, previous })
  }

  /** Returns the whole range. What did not fit into the reply is read at a revision that shows the same keys. */
  async #fullRange(index: number, replies: readonly OperationReply[], revision: number) {
    const request = this.operations[index] as RangeRequest
    const result = replies[index] as ReplyTo<'range'>
    if (!isCut(request, result)) return result
    if (request.revision !== undefined) return await readRest(this.#call, request, result, request.revision)
    // A range that the transaction changes both before and after this read matches no revision.
    const changes = this.operations.map((other, at) => isChange(replies[at]) && overlap(other, request))
    const isChangedLater = changes.includes(true, index)
    if (isChangedLater && changes.indexOf(true) < index) throw new GrpcError('unknown', unreadableRange)
    return await readRest(this.#call, request, result, isChangedLater ? revision - 1 : revision)
  }
}

/** Whether the range is within one block's keys. No block's delete reaches into another's. */
function isOfOneBlock({ key, end = key }: KeyRange): boolean {
  const [block] = key.slice(ownKeyPrefix.length).split('/')
  return block !== '' && [key, end].every((each) => each?.startsWith(ownKeyPrefix + block))
}

function isChange(reply: OperationReply | undefined): boolean {
  return reply?.op === 'put' || (reply?.op === 'delete' && reply.deleted > 0)
}

function previousOf(reply: OperationReply): KeyValue | readonly KeyValue[] {
  return reply.op === 'range' ? [] : (reply.previous ?? [])
}

function overlap(a: KeyRange, b: KeyRange): boolean {
  const from = a.key > b.key ? a.key : b.key
  return [rangeEnd(a), rangeEnd(b)].every((end) => end === null || end > from)
}

/** Returns the parts of `range` outside `hole`, in key order. */
function without(range: KeyRange, hole: KeyRange): KeyRange[] {
  if (!overlap(range, hole)) return [range]
  const end = rangeEnd(range)
  const holeEnd = rangeEnd(hole)
  const before = range.key < hole.key ? [{ key: range.key, end: hole.key }] : []
  const after = holeEnd !== null && (end === null || holeEnd < end) ? [{ key: holeEnd, end }] : []
  return [...before, ...after]
}
