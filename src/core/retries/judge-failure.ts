// Classifies a failure of user code as final, temporary or in need of an operator. Every block uses this one rule
// (docs/reference/retries.md, docs/design/values-and-failures.md#one-rule-for-failures).
import { isAlthingError } from '../contracts/errors.ts'
import { isMissingKey } from '../encryption/key-check.ts'
import { classNameOf, type ReportedFailure, reportedFailureOf } from './error-body.ts'
import {
  busyStatuses,
  discardBody,
  type HttpFailure,
  httpFailureOf,
  isClientResponse,
  routeStatuses,
} from './http-failure.ts'
import { type RetryHint, retryHintOf, withRetryHint } from './retry-errors.ts'
import { causeOf } from './stored-error.ts'

export interface Verdict extends ReportedFailure {
  /**
   * `repair`: attempts will fail until an operator fixes something, such as an API key. `doubt`: a refusal that may
   * come from a proxy instead of the service, so it must not end the work.
   */
  readonly action: 'fail' | 'retry' | 'repair' | 'doubt'
  /** True if the receiver is down or busy, so that the failure says nothing about the request. */
  readonly isOutage: boolean
  /** True if the receiver asks for fewer calls. */
  readonly isThrottled?: true
}

/** An error in a chain of causes. */
type Link = Readonly<Record<string, unknown>>

const maxCauses = 4
const diagnosed = {
  refused: { action: 'fail', isOutage: false },
  'rate-limit': { action: 'retry', isOutage: true, isThrottled: true },
  outage: { action: 'retry', isOutage: true },
} as const
const statuses = { repair: [401, 403, 407], retry: [408, 409, 425, 429] }
/** Names and codes of errors that come with no status, or with a misleading one. AWS throttles with 400. */
const errorNames = {
  repair:
    /ExpiredToken|UnrecognizedClient|AccessDenied|\bCredentials(Provider)?Error|Load(APIKey|Setting)Error|CERT_HAS_EXPIRED/,
  throttled: /Throttl|TooManyRequests|SlowDown|(Request|Bandwidth)LimitExceeded|ThroughputExceeded/,
  busy: /Throttl|TooManyRequests|SlowDown|(Request|Bandwidth)LimitExceeded|ThroughputExceeded|RateLimit|Timeout|Connection(Closed)?Error|MaxRetriesPerRequest/,
  retry: /LimitExceededException|TransactionInProgress|TransactionConflict|PriorRequestNotComplete/,
  invalid:
    /^AI_(Invalid(Argument|Prompt|DataContent|MessageRole)|Unsupported\w+|NoSuch(Model|Provider\w*)|MessageConversion|MissingToolResults|TooManyEmbeddingValuesForCall)Error /,
}
const networkCodes =
  /\b(E(CONN(REFUSED|RESET|ABORTED)|TIMEDOUT|PIPE|(HOST|NET)(UNREACH|DOWN)|NOTFOUND|AI_AGAIN)|UND_ERR_(SOCKET|\w+_TIMEOUT))\b/
/** The clients of RabbitMQ, Redis and NATS report a lost connection without a code. */
const lostConnection =
  /(connection|channel|socket|client) (is |was )?(closed|closing|ended|lost|refused|terminated|offline)|closed connection|no responders|stream isn't writeable/i

/** Classifies what user code threw or returned. An unknown error is retried. Never throws, even if a getter does. */
export function judgeFailure(failure: unknown): Verdict {
  return judgeFrom(failure, 0)
}

/** Walks the chain of causes. The first error with a telling name or status decides. Without one, it is retried. */
function judgeFrom(failure: unknown, firstDepth: number): Verdict {
  try {
    const isOutage = showsOutage(failure, 0)
    const links: Link[] = []
    for (let link = failure; isLink(link) && firstDepth + links.length <= maxCauses; link = causeOf(link)) {
      links.push(link)
      if (isAlthingError(link)) break
    }
    const reports = links.map((link) => reportedFailureOf(link))
    // A gateway's error has a status of its own, and the provider's headers and body in its cause.
    const retryAfterMs = reports.find((report) => report.retryAfterMs !== undefined)?.retryAfterMs
    const lacks = reports.find((report) => report.lacks !== undefined)?.lacks
    const reported = { ...(retryAfterMs && { retryAfterMs }), ...(lacks && { lacks }), isOutage }
    for (const [index, link] of links.entries()) {
      const report = { ...reports[index], ...reported }
      const { status, diagnosis } = report
      const label = `${String(classNameOf(link))} ${String(link['code'])}`
      if (errorNames.repair.test(label) || reports[index]?.lacks) return { ...report, action: 'repair' }
      if (diagnosis !== undefined && lacks === undefined) return { ...report, ...diagnosed[diagnosis] }
      if (status !== undefined) {
        const action = lacks === undefined ? actionFor({ ...report, status }, label) : 'repair'
        const isThrottled = action === 'retry' && (status === 429 || errorNames.throttled.test(label))
        return { ...report, action, ...(isThrottled && { isThrottled }) }
      }
      if (isRefusedBySdk(link, label) && !isOutage) return { action: 'fail', isOutage }
      // The causes of an Althing error belong to other work, such as a job that this code has awaited.
      if (isAlthingError(link)) {
        // If that work was refused for good, another attempt gets the same answer.
        const depth = firstDepth + index + 1
        const isRefused = link.code === 'failed' && judgeFrom(link.cause, depth).action === 'fail'
        return { action: isRefused ? 'fail' : 'retry', isOutage }
      }
    }
    return { ...reported, action: 'retry' }
  } catch {
    return { action: 'retry', isOutage: false }
  }
}

/** Recognises an invalid request, which the AI SDK reports without a status. A broken answer does not count. */
function isRefusedBySdk(error: Link, label: string): boolean {
  return (
    errorNames.invalid.test(label) || (label.startsWith('AI_StreamProviderError') && !error['isRetryable'])
  )
}

/** Returns an error's hint for the retry policy. The user's own `reject` or `retryAfter` wins. */
export function retryHintFor(error: unknown): RetryHint {
  const userHint = retryHintOf(error)
  if (Object.keys(userHint).length > 0) return userHint
  // This process soon stops taking work, and leaves it to those with the encryption key.
  if (isMissingKey(error)) return { isUncounted: true }
  const { action, retryAfterMs } = judgeFailure(error)
  if (action === 'fail') return { reason: 'rejected' }
  return {
    ...(retryAfterMs && { minDelayMs: retryAfterMs }),
    ...(action === 'repair' && { needsRepair: true }),
    ...(action === 'doubt' && { isDoubtful: true }),
  }
}

/** Whether only its status makes an error final, and blames the request. A 402 is a decision about a payment instead. */
export function isBadRequest(error: unknown): boolean {
  const { reason, isOfResponse } = retryHintOf(error)
  if (reason !== undefined && isOfResponse !== true) return false
  const { action, status = 402, diagnosis } = judgeFailure(error)
  return action === 'fail' && status !== 402 && diagnosis === undefined
}

/** Returns an error for a failed HTTP response. `fetch` resolves on any status, which would count as success. */
export function responseError(result: unknown): Error | undefined {
  const http = isClientResponse(result) ? httpFailureOf(result) : undefined
  if (http === undefined) return undefined
  discardBody(result as object)
  const error = Object.assign(new Error(`the HTTP response has status ${http.status}`), http)
  // The code has run to its end and the server has said no, so a step has nothing to undo.
  const action = http.status < 500 ? judgeFailure(error).action : undefined
  if (action === 'fail') return withRetryHint(error, { reason: 'rejected', isOfResponse: true })
  return action === 'doubt' ? withRetryHint(error, retryHintFor(error)) : error
}

/** Returns the result of user code, or throws if it is a failed HTTP response. */
export function unlessFailedResponse<Result>(result: Result): Result {
  const error = responseError(result)
  if (error !== undefined) throw error
  return result
}

function actionFor({ status, isRetryable }: HttpFailure, label: string): Verdict['action'] {
  // Servers and SDKs advise against retrying these, since they cannot wait for an operator.
  if (statuses.repair.includes(status)) return 'repair'
  if (isRetryable === undefined && routeStatuses.includes(status)) return 'doubt'
  const isTemporary =
    status >= 500 ||
    statuses.retry.includes(status) ||
    errorNames.busy.test(label) ||
    errorNames.retry.test(label)
  return (isRetryable ?? isTemporary) ? 'retry' : 'fail'
}

/** Whether the error, or any that it wraps, shows that the receiver is down, unreachable or busy. */
function showsOutage(error: unknown, depth: number): boolean {
  if (!isLink(error) || depth > maxCauses) return false
  const { code, message, retriable, retryable, errors } = error
  return (
    isAlthingError(error, 'timeout') ||
    (retriable ?? retryable) === true ||
    networkCodes.test(`${String(code)} ${String(message)}`) ||
    lostConnection.test(String(message)) ||
    errorNames.busy.test(String(classNameOf(error))) ||
    busyStatuses.includes(httpFailureOf(error)?.status) ||
    [causeOf(error), errors].flat().some((inner) => showsOutage(inner, depth + 1))
  )
}

function isLink(value: unknown): value is Link {
  return typeof value === 'object' && value !== null
}
