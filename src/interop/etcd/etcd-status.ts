// Translates Althing's errors to the gRPC codes and texts that etcd's clients expect.
import { asAlthingError, type ErrorCode } from '../../core/contracts/errors.ts'
import { type GrpcCode, GrpcError } from './grpc/grpc-error.ts'

/** etcd's errors with their exact texts, by which its clients tell them apart. */
const refusals = {
  emptyKey: ['invalidArgument', 'key is not provided'],
  keyNotFound: ['invalidArgument', 'key not found'],
  valueProvided: ['invalidArgument', 'value is provided'],
  leaseProvided: ['invalidArgument', 'lease is provided'],
  tooManyOperations: ['invalidArgument', 'too many operations in txn request'],
  duplicateKey: ['invalidArgument', 'duplicate key given in txn request'],
  invalidSort: ['invalidArgument', 'invalid sort option'],
  tooLarge: ['invalidArgument', 'request is too large'],
  compacted: ['outOfRange', 'mvcc: required revision has been compacted'],
  futureRevision: ['outOfRange', 'mvcc: required revision is a future revision'],
  noSpace: ['resourceExhausted', 'mvcc: database space exceeded'],
  leaseNotFound: ['notFound', 'requested lease not found'],
  leaseExists: ['failedPrecondition', 'lease already exists'],
  leaseTtlTooLarge: ['outOfRange', 'too large lease TTL'],
  tooManyRequests: ['resourceExhausted', 'too many requests'],
  permissionDenied: ['permissionDenied', 'permission denied'],
  userEmpty: ['invalidArgument', 'user name is empty'],
  invalidToken: ['unauthenticated', 'invalid auth token'],
  authNotEnabled: ['failedPrecondition', 'authentication is not enabled'],
  authFailed: ['invalidArgument', 'authentication failed, invalid user ID or password'],
  invalidAuthManagement: ['invalidArgument', 'invalid auth management'],
  rootUserMissing: ['failedPrecondition', 'root user does not exist'],
  rootRoleMissing: ['failedPrecondition', 'root user does not have root role'],
  userExists: ['failedPrecondition', 'user name already exists'],
  userNotFound: ['failedPrecondition', 'user name not found'],
  roleEmpty: ['invalidArgument', 'role name is empty'],
  roleExists: ['failedPrecondition', 'role name already exists'],
  roleNotFound: ['failedPrecondition', 'role name not found'],
  roleNotGranted: ['failedPrecondition', 'role is not granted to the user'],
  permissionNotGiven: ['invalidArgument', 'permission not given'],
  permissionNotGranted: ['failedPrecondition', 'permission is not granted to the role'],
  memberNotFound: ['notFound', 'member not found'],
  memberNotLearner: ['failedPrecondition', 'can only promote a learner member'],
  memberBadUrls: ['invalidArgument', 'given member URLs are invalid'],
  notLeader: ['failedPrecondition', 'not leader'],
  badTransferee: ['failedPrecondition', 'bad leader transferee'],
  noLeader: ['unavailable', 'no leader'],
  timeout: ['unavailable', 'request timed out'],
  stopped: ['unavailable', 'server stopped'],
  corrupt: ['dataLoss', 'corrupt cluster'],
} as const satisfies Record<string, readonly [GrpcCode, string]>

export type Refusal = keyof typeof refusals

const refusalsByCode: Partial<Record<ErrorCode, Refusal>> = {
  compacted: 'compacted',
  'future-revision': 'futureRevision',
  'no-space': 'noSpace',
  'lease-not-found': 'leaseNotFound',
  'too-large': 'tooLarge',
  overloaded: 'tooManyRequests',
  'permission-denied': 'permissionDenied',
  unauthenticated: 'invalidToken',
  unavailable: 'noLeader',
  timeout: 'timeout',
  'session-expired': 'timeout',
  closed: 'stopped',
  'node-failed': 'stopped',
  'disk-failed': 'stopped',
  'not-member': 'stopped',
  corrupt: 'corrupt',
}

const grpcCodesByCode: Partial<Record<ErrorCode, GrpcCode>> = {
  'invalid-argument': 'invalidArgument',
  aborted: 'canceled',
  'not-found': 'notFound',
  conflict: 'failedPrecondition',
  'missing-guarantee': 'unimplemented',
  'incompatible-peer': 'unimplemented',
}

export function etcdError(refusal: Refusal): GrpcError {
  const [code, text] = refusals[refusal]
  return new GrpcError(code, `etcdserver: ${text}`)
}

/** Converts any failure to the error that etcd would report. */
export function statusOf(failure: unknown): GrpcError {
  if (failure instanceof GrpcError) return failure
  const { code, outcome, message } = asAlthingError(failure)
  const refusal = refusalsByCode[code]
  if (refusal === undefined) return new GrpcError(grpcCodesByCode[code] ?? 'internal', `althing: ${message}`)
  // An unknown outcome must be a timeout: clients take every other error to mean that nothing has changed.
  return etcdError(outcome === 'unknown' ? 'timeout' : refusal)
}

/** Formats an error as the reason for refusing a watch. Go's client compares the whole text. */
export function reasonOf({ code, message }: GrpcError): string {
  return `rpc error: code = ${code.charAt(0).toUpperCase()}${code.slice(1)} desc = ${message}`
}
