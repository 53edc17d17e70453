// Translates the errors of `pg`, PostgreSQL and poolers to `AlthingError`s.
import { errorText } from '../../core/base/error-text.ts'
import { AlthingError, type ErrorCode, isAlthingError, refusal } from '../../core/contracts/errors.ts'
import { withCertificateHint } from '../certificate-hint.ts'

/** Error codes by SQLSTATE, or by its class (the first two characters). Any other SQLSTATE is `internal`. */
const codes: Readonly<Record<string, ErrorCode>> = {
  '08': 'unavailable',
  '53': 'overloaded',
  '57': 'unavailable',
  '28': 'unauthenticated',
  '0A000': 'incompatible-peer',
  '25006': 'unavailable',
  // idle_in_transaction_session_timeout and transaction_timeout end the session.
  '25P03': 'unavailable',
  '25P04': 'unavailable',
  // See `isPreparedStatementError`.
  '26000': 'unavailable',
  '42P05': 'unavailable',
  // `pg_restore` has not built the indexes yet.
  '42P10': 'unavailable',
  '40001': 'unavailable',
  '40P01': 'unavailable',
  '55P03': 'unavailable',
  '57014': 'timeout',
  '53100': 'no-space',
  '3D000': 'not-found',
  '3F000': 'not-found',
  '42P01': 'not-found',
  '42883': 'not-found',
  '42501': 'permission-denied',
}

export const otherServer = 'althing has reached another server: '

/** PgBouncer has one SQLSTATE for all its errors, and speaks only English. */
const codesByText: readonly (readonly [RegExp, ErrorCode])[] = [
  [/unsupported startup parameter/, 'incompatible-peer'],
  [/^\S+ authentication failed$|^no such user/, 'unauthenticated'],
  [/^no such database/, 'not-found'],
  [/^no more connections allowed|^query_wait_timeout/, 'overloaded'],
  [new RegExp(otherServer), 'unavailable'],
]

/** Whether the failover check that `Timeline` adds to a statement has failed. */
export function isFailoverGuardError(error: unknown): boolean {
  return isServerError(error) && error.message.includes(otherServer)
}

export function isMissingTableError(error: unknown): boolean {
  return isServerError(error) && codes[error.code] === 'not-found'
}

export function postgresError(error: unknown): AlthingError {
  const message = withCertificateHint(errorText(error), 'postgres')
  if (!isServerError(error))
    return new AlthingError('unavailable', `PostgreSQL cannot be reached: ${message}`, { cause: error })
  const { code: state } = error
  const byText = codesByText.find(([pattern]) => pattern.test(message))?.[1]
  const code = byText ?? proxyCode(error) ?? codes[state] ?? codes[state.slice(0, 2)] ?? 'internal'
  const hint =
    state === '53300' ? '; check max_connections, and the CONNECTION LIMIT of the role and database' : ''
  return new AlthingError(code, `PostgreSQL answers: ${message} (SQLSTATE ${state})${hint}`, {
    cause: error,
    details: { sqlState: state },
  })
}

/**
 * The proxies of Neon and Supabase refuse with `XX000` while they are full or a server starts. PostgreSQL's own
 * internal errors have that code too, but they name the routine that raised them.
 */
function proxyCode({ code, routine }: { code: string; routine?: string }): ErrorCode | undefined {
  return code === 'XX000' && routine === undefined ? 'unavailable' : undefined
}

/** Whether the error came from the server, and not from `pg` or the system. The text of `severity` is localized. */
export function isServerError(error: unknown): error is Error & { readonly code: string } {
  const { code, severity } = error as { readonly code?: unknown; readonly severity?: unknown }
  return typeof code === 'string' && typeof severity === 'string'
}

/** Whether a procedure may have failed after its first commit. The error's context names the running functions. */
export function mayHaveCommitted(error: unknown): boolean {
  if (!isServerError(error)) return true
  const { where } = error as { readonly where?: string }
  // Without a context, only errors in the call itself are known to precede it.
  if (where === undefined) return !/^(22|26|3F|42)/.test(error.code)
  return !/\b(apply_\w+|begin_late_write|log_append|log_events)\(/.test(where)
}

/** Whether PgBouncer (`08P01`) or Amazon's RDS Proxy (`0A000`) has refused a connection's settings. */
export function isPoolerRefusal(error: unknown): boolean {
  return (
    isAlthingError(error, 'incompatible-peer') &&
    ['08P01', '0A000'].includes(String(error.details?.['sqlState']))
  )
}

/** Whether a prepared statement is missing or already exists, because a pooler switches sessions. */
export function isPreparedStatementError(error: unknown): boolean {
  return isServerError(error) && ['26000', '42P05'].includes(error.code)
}

/** The error for a standby, or a former primary that is now read-only. Its data may be stale. */
export function standbyError(): AlthingError {
  return refusal(
    'unavailable',
    'this server is a standby or read-only (pg_is_in_recovery, transaction_read_only), and may have stale data: connect to the primary',
  )
}
