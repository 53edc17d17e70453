// Keeps users' writes away from the keys of Althing's blocks. `althing.raw` is not guarded, because the blocks use it.
import { prefixRange } from '../base/bytes.ts'
import { ownKeyPrefix, refuseOwn } from '../contracts/own-names.ts'
import type { KeyRange, Operation, OperationReply, TxnReply, TxnRequest } from '../contracts/store.ts'

const ownRange = prefixRange(ownKeyPrefix)

/** The parts of a range before and after Althing's own keys. */
function withoutOwnKeys(range: KeyRange): KeyRange[] {
  const { key, end } = range
  if (end === undefined) return key.startsWith(ownKeyPrefix) ? [] : [range]
  if (key >= ownRange.end || (end !== null && end <= ownRange.key)) return [range]
  const before = key < ownRange.key ? [{ key, end: ownRange.key }] : []
  return end === null || end > ownRange.end ? [...before, { key: ownRange.end, end }] : before
}

/** The parts of a range that a user may delete. Throws `invalid-argument` if there are none. */
export function deletableParts(range: KeyRange): KeyRange[] {
  const parts = withoutOwnKeys(range)
  if (parts.length === 0) refuseOwn('key', range.key, 'delete')
  return parts
}

/** Runs a user's transaction. A wider range delete skips Althing's own keys; any other write to them is refused. */
export async function sparingOwnKeys(
  request: TxnRequest,
  run: (request: TxnRequest) => Promise<TxnReply>,
): Promise<TxnReply> {
  const then = (request.then ?? []).map(partsOf)
  const otherwise = (request.else ?? []).map(partsOf)
  const reply = await run({ ...request, then: then.flat(), else: otherwise.flat() })
  const unmatched = [...reply.replies]
  const replies = (reply.succeeded ? then : otherwise).map(({ length }) =>
    unmatched.splice(0, length).reduce(joined),
  )
  return { ...reply, replies }
}

function partsOf(operation: Operation): Operation[] {
  if (operation.op === 'put') refuseOwn('key', operation.key, 'write')
  if (operation.op !== 'delete') return [operation]
  return deletableParts(operation).map((part) => ({ ...operation, ...part }))
}

function joined(first: OperationReply, second: OperationReply): OperationReply {
  if (first.op !== 'delete' || second.op !== 'delete') return first
  const previous = first.previous && [...first.previous, ...(second.previous ?? [])]
  return { op: 'delete', deleted: first.deleted + second.deleted, ...(previous && { previous }) }
}
