import { isAlthingError } from '../../../core/contracts/errors.ts'

const networkCodes =
  /\b(E(CONN(REFUSED|RESET|ABORTED)|TIMEDOUT|PIPE|(HOST|NET)(UNREACH|DOWN)|NOTFOUND|AI_AGAIN)|UND_ERR_(SOCKET|\w+_TIMEOUT))\b/
/** The clients of RabbitMQ, Redis and NATS report a lost connection without a code. */
const lostConnection =
  /(connection|channel|socket|client) (is |was )?(closed|closing|ended|lost|refused|terminated|offline)|closed connection|no responders|stream isn't writeable/i
const names = /Timeout|Connection(Closed)?Error|MaxRetriesPerRequest/
const busyStatuses: readonly unknown[] = [429, 502, 503, 504]

interface Failure {
  readonly name?: string
  readonly code?: string
  readonly message?: string
  readonly retriable?: boolean
  readonly retryable?: boolean
  readonly status?: number
  readonly statusCode?: number
  readonly $metadata?: { readonly httpStatusCode?: number }
  readonly cause?: unknown
  readonly errors?: unknown
}

/** Whether a send failed because the receiver is down or busy, rather than because of the message. */
export function isBrokerOutage(error: unknown, depth = 0): boolean {
  if (typeof error !== 'object' || error === null || depth > 4) return false
  if (isAlthingError(error) && (error.retryable || error.code === 'timeout')) return true
  const { name, code, message, retriable, retryable, status, statusCode, $metadata, cause, errors } =
    error as Failure
  return (
    (retriable ?? retryable) === true ||
    networkCodes.test(`${code} ${message}`) ||
    lostConnection.test(String(message)) ||
    names.test(String(name)) ||
    busyStatuses.includes(status ?? statusCode ?? $metadata?.httpStatusCode) ||
    [cause, errors].flat().some((inner) => isBrokerOutage(inner, depth + 1))
  )
}
