// Translates etcd's and gRPC's errors to Althing's codes and outcomes.
import { AlthingError, type ErrorCode, type Outcome } from '../../core/contracts/errors.ts'
import type { GrpcFailure } from './grpc-library.ts'

type Meaning = readonly [code: ErrorCode, outcome: Outcome]

/** etcd's errors, by their text, which is part of its interface. The outcome is `none` if nothing was applied. */
const refusals: readonly (readonly [text: string, ...Meaning])[] = [
  ['required revision has been compacted', 'compacted', 'none'],
  ['required revision is a future revision', 'future-revision', 'none'],
  ['requested lease not found', 'lease-not-found', 'none'],
  ['lease already exists', 'conflict', 'none'],
  ['too large lease TTL', 'invalid-argument', 'none'],
  ['database space exceeded', 'no-space', 'none'],
  ['request is too large', 'too-large', 'none'],
  ['too many operations in txn', 'too-large', 'none'],
  ['duplicate key given in txn', 'invalid-argument', 'none'],
  ['key is not provided', 'invalid-argument', 'none'],
  ['too many requests', 'overloaded', 'none'],
  ['etcdserver: no leader', 'unavailable', 'none'],
  ['rpc not supported for learner', 'unavailable', 'none'],
  ['request timed out', 'timeout', 'unknown'],
  ['leader changed', 'unavailable', 'unknown'],
  ['not leader', 'unavailable', 'unknown'],
  ['server stopped', 'unavailable', 'unknown'],
  // A new cluster has not agreed on its version yet.
  ['not capable', 'unavailable', 'none'],
  // These come with the status Unknown, mostly while the leader changes.
  ['raft proposal dropped', 'unavailable', 'none'],
  ['not a primary lessor', 'unavailable', 'unknown'],
  ['context deadline exceeded', 'timeout', 'unknown'],
  ['context canceled', 'unavailable', 'unknown'],
  ['corrupt cluster', 'corrupt', 'none'],
  ['invalid auth token', 'unauthenticated', 'none'],
  ['auth store is old', 'unauthenticated', 'none'],
  ['authentication failed', 'unauthenticated', 'none'],
  ['user name is empty', 'unauthenticated', 'none'],
  ['authentication is not enabled', 'unauthenticated', 'none'],
  ['permission denied', 'permission-denied', 'none'],
  // The first text is the server's limit on a request. The client's limit on a reply lacks that prefix.
  ['grpc: received message larger', 'too-large', 'none'],
  ['larger than max', 'too-large', 'unknown'],
]

const unavailable = 14

/** The fallback for errors without a known text, by gRPC status code. */
const statuses: Readonly<Record<number, Meaning>> = {
  1: ['unavailable', 'unknown'],
  3: ['invalid-argument', 'none'],
  4: ['timeout', 'unknown'],
  7: ['permission-denied', 'none'],
  8: ['overloaded', 'unknown'],
  12: ['incompatible-peer', 'none'],
  13: ['unavailable', 'unknown'],
  14: ['unavailable', 'unknown'],
  16: ['unauthenticated', 'none'],
}

/** Translates the failure of one attempt at the member at `address`. */
export function errorOf(failure: GrpcFailure | Error, address: string): AlthingError {
  // A stream also emits Node's own errors, such as for a message that crosses its cancellation.
  const { code: status, details } =
    'details' in failure ? failure : { code: unavailable, details: failure.message }
  const [code, outcome] = meaningOf(details) ?? statuses[status] ?? ['internal', 'unknown']
  return new AlthingError(code, `etcd at ${address}: ${details}`, {
    outcome,
    cause: failure,
    details: { address },
  })
}

/** Translates the reason why the server ended a watch. Returns `undefined` for an unknown one. */
export function errorOfReason(reason: string, address: string): AlthingError | undefined {
  const meaning = meaningOf(reason)
  if (meaning === undefined) return undefined
  return new AlthingError(meaning[0], `etcd at ${address}: ${reason}`, { details: { address } })
}

function meaningOf(text: string): Meaning | undefined {
  const found = refusals.find(([part]) => text.includes(part))
  return found === undefined ? undefined : [found[1], found[2]]
}

/** These errors mean that the token is unknown or missing, not that the user lacks a permission. */
const staleTokens = ['invalid auth token', 'auth store is old', 'user name is empty']

/** Whether a new token may fix the error. */
export function isStaleToken(error: AlthingError): boolean {
  return error.code === 'unauthenticated' && staleTokens.some((text) => error.message.includes(text))
}

/** Whether the server has authentication disabled. */
export function isNotNeeded(error: AlthingError): boolean {
  return error.message.includes('authentication is not enabled')
}
