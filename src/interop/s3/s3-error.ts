// S3's error codes with their HTTP statuses, and how Althing's errors map to them.
import { type AlthingError, asAlthingError, type ErrorCode } from '../../core/contracts/errors.ts'

const statuses = {
  AccessDenied: 403,
  AuthorizationHeaderMalformed: 400,
  AuthorizationQueryParametersError: 400,
  BadDigest: 400,
  BucketAlreadyOwnedByYou: 409,
  BucketNotEmpty: 409,
  EntityTooLarge: 400,
  EntityTooSmall: 400,
  IncompleteBody: 400,
  InsufficientStorage: 507,
  InternalError: 500,
  InvalidAccessKeyId: 403,
  InvalidArgument: 400,
  InvalidBucketName: 400,
  InvalidDigest: 400,
  InvalidPart: 400,
  InvalidPartNumber: 416,
  InvalidPartOrder: 400,
  InvalidRange: 416,
  InvalidRequest: 400,
  InvalidURI: 400,
  KeyTooLongError: 400,
  MalformedXML: 400,
  MaxMessageLengthExceeded: 400,
  MetadataTooLarge: 400,
  MissingContentLength: 411,
  NoSuchBucket: 404,
  NoSuchKey: 404,
  NoSuchUpload: 404,
  NotImplemented: 501,
  OperationAborted: 409,
  PreconditionFailed: 412,
  RequestTimeTooSkewed: 403,
  SignatureDoesNotMatch: 403,
  SlowDown: 503,
  XAmzContentSHA256Mismatch: 400,
} as const

type S3Code = keyof typeof statuses

/** An error with one of S3's codes, which the endpoint sends as XML. */
export class S3Error extends Error {
  readonly code: S3Code
  readonly status: number

  constructor(code: S3Code, message: string, cause?: unknown) {
    super(message, { cause })
    this.code = code
    this.status = statuses[code]
  }
}

export function notOffered(what: string): S3Error {
  return new S3Error('NotImplemented', `this endpoint does not offer ${what}`)
}

export function wrongArgument(field: string, given: string, allowed: string): S3Error {
  return new S3Error('InvalidArgument', `${field} is ${JSON.stringify(given)}, but must be ${allowed}`)
}

const byCode: Partial<Record<ErrorCode, S3Code>> = {
  'invalid-argument': 'InvalidArgument',
  'too-large': 'EntityTooLarge',
  'no-space': 'InsufficientStorage',
  'permission-denied': 'AccessDenied',
  unauthenticated: 'AccessDenied',
  'missing-guarantee': 'NotImplemented',
  conflict: 'OperationAborted',
}

/** By an error's code and its `details.reason`. This takes precedence over `byCode`. */
const byReason: Readonly<Record<string, S3Code>> = {
  'not-found bucket': 'NoSuchBucket',
  'not-found key': 'NoSuchKey',
  'not-found upload': 'NoSuchUpload',
  'conflict not-empty': 'BucketNotEmpty',
  'conflict not-a-file': 'InvalidArgument',
  'conflict not-a-directory': 'InvalidArgument',
}

export function asS3Error(failure: unknown): S3Error {
  if (failure instanceof S3Error) return failure
  const error = asAlthingError(failure)
  return new S3Error(codeOf(error), error.message, error)
}

/** Clients take `SlowDown` to mean that nothing happened, so an unknown outcome is an `InternalError`. */
function codeOf({ code, details, retryable, outcome }: AlthingError): S3Code {
  if (outcome === 'unknown') return 'InternalError'
  if (retryable) return 'SlowDown'
  return byReason[`${code} ${String(details?.['reason'])}`] ?? byCode[code] ?? 'InternalError'
}
