import { type AlthingError, invalidArgument, refusal } from './errors.ts'
import { refuseOption } from './known-options.ts'
import type {
  CallOptions,
  Compare,
  Fence,
  Operation,
  ReadOptions,
  Store,
  TxnReply,
  TxnRequest,
  WriteOptions,
} from './store.ts'

/** Returns a transaction condition that holds only while the fence is valid. */
export function fenceCompare(fence: Fence): Compare {
  return { target: 'createRevision', key: fence.key, op: '=', value: fence.token }
}

/** A fenced transaction. Its `else` branch may only read, and applies only while the fence is valid. */
export interface FencedTxnRequest {
  readonly compare?: readonly Compare[]
  readonly then?: readonly Operation[]
  readonly else?: readonly Extract<Operation, { op: 'range' }>[]
}

/**
 * Runs a transaction if all fences are valid, and otherwise rejects with `stale-token`. If one of the
 * request's own conditions fails, it resolves with `succeeded: false`.
 */
export async function fencedTxn(
  store: Pick<Store, 'txn'>,
  fence: Fence | readonly Fence[],
  request: TxnRequest,
  options?: CallOptions,
): Promise<TxnReply> {
  if (request.else?.some((operation) => operation.op !== 'range') === true) {
    throw invalidArgument('else', request.else, 'read-only in a fenced transaction')
  }
  const fences = fencesOf(fence)
  const reply = await store.txn(
    {
      compare: [...fences.map(fenceCompare), ...(request.compare ?? [])],
      then: request.then ?? [],
      else: [
        ...fences.map(({ key }) => ({ op: 'range', key, keysOnly: true }) as const),
        ...(request.else ?? []),
      ],
    },
    options,
  )
  // A failure has two possible causes. The reads at the start of `else` show whether a fence was one.
  if (reply.succeeded) return reply
  for (const [i, each] of fences.entries()) {
    const fenceRead = reply.replies[i]
    const isHeld = fenceRead?.op === 'range' && fenceRead.kvs[0]?.createRevision === each.token
    if (!isHeld) throw staleToken(each)
  }
  return { ...reply, replies: reply.replies.slice(fences.length) }
}

export function staleToken(fence: Fence): AlthingError {
  return refusal(
    'stale-token',
    `fencing token ${fence.token} (${fence.key}) is stale: the store refused the transaction, nothing was changed`,
    { token: fence.token, key: fence.key },
  )
}

/** Runs a transaction, fenced if the options have a `fence`. Every write that accepts one goes through here. */
export function writeTxn(
  store: Pick<Store, 'txn'>,
  request: TxnRequest,
  options?: ReadOptions & WriteOptions,
): Promise<TxnReply> {
  refuseOption('a write to the store', options)
  if (options?.fence === undefined) return store.txn(request, options)
  const { fence, ...call } = options
  return fencedTxn(store, fence, request, call)
}

/** Normalizes fences to a list. Throws `invalid-argument`, also for a lock or a token in place of its fence. */
export function fencesOf(fence: Fence | readonly Fence[]): readonly Fence[] {
  const fences = (Array.isArray(fence) ? fence : [fence]) as readonly Fence[]
  if (fences.length === 0) throw invalidArgument('fence', fence, 'at least one fence')
  // Token 0 would hold for every key that does not exist.
  if (fences.every((each) => typeof each?.key === 'string' && each.token > 0)) return fences
  throw invalidArgument('fence', fence, 'a key with its token, such as lock.fence')
}
