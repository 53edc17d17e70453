import { errorText } from '../../../../core/base/error-text.ts'
import { AlthingError, type ErrorCode } from '../../../../core/contracts/errors.ts'
import { translatedError } from '../../../../engines/translated-error.ts'

interface SdkError {
  readonly name?: string
  /** The operating system's error code, if the connection failed. */
  readonly code?: string
  readonly $metadata?: { readonly httpStatusCode?: number }
}

/** The error codes of S3 and its SDK that guarantee that nothing was changed. */
const byName: Readonly<Record<string, ErrorCode>> = {
  CredentialsProviderError: 'unauthenticated',
  InvalidAccessKeyId: 'unauthenticated',
  SignatureDoesNotMatch: 'unauthenticated',
  ExpiredToken: 'unauthenticated',
  TokenRefreshRequired: 'unauthenticated',
  InvalidToken: 'unauthenticated',
  EntityTooLarge: 'too-large',
  KeyTooLongError: 'too-large',
  MetadataTooLarge: 'too-large',
  InvalidPart: 'invalid-argument',
  EntityTooSmall: 'invalid-argument',
  QuotaExceeded: 'no-space',
  XMinioAdminBucketQuotaExceeded: 'no-space',
  SlowDown: 'overloaded',
  // Two conditional writes raced, and neither was decided.
  ConditionalRequestConflict: 'overloaded',
  OperationAborted: 'overloaded',
  IncompleteBody: 'unavailable',
  RequestTimeout: 'unavailable',
  // The SDK corrects its clock for the next attempt.
  RequestTimeTooSkewed: 'unavailable',
  XAmzContentSHA256Mismatch: 'unavailable',
}

const byStatus: Readonly<Record<number, ErrorCode>> = {
  401: 'unauthenticated',
  403: 'permission-denied',
  404: 'not-found',
  408: 'unavailable',
  409: 'conflict',
  412: 'conflict',
  413: 'too-large',
  429: 'overloaded',
  501: 'missing-guarantee',
  507: 'no-space',
}

/** The system errors which prove that the request was never sent. */
const neverSent = /^(ECONNREFUSED|ENOTFOUND|EAI_AGAIN)$|CERT|^UNABLE_TO_/

/** Translates an SDK error. The outcome is `none` only if the server refused or was never reached. */
export function s3Error(error: unknown): AlthingError {
  return translatedError(error, (cause) => {
    const { name = 'Error', code: systemCode, $metadata } = cause as SdkError
    const status = $metadata?.httpStatusCode
    const isRefusal = status !== undefined && status >= 300 && status < 500
    const code = byName[name] ?? byStatus[status ?? 0] ?? (isRefusal ? 'invalid-argument' : undefined)
    const text = errorText(cause) || systemCode
    const message = status === undefined ? `S3 failed: ${text}` : `S3 answered ${status} ${name}: ${text}`
    const outcome = code !== undefined || neverSent.test(systemCode ?? '') ? 'none' : undefined
    return new AlthingError(code ?? 'unavailable', message, {
      cause,
      outcome,
      details: { reason: name, status },
    })
  })
}
