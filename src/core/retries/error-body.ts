// Reads a provider's status, retry delay and account problems from the body of an error. SDKs keep that body in a
// field, or throw it as it is in the middle of a stream.
import { isError } from '../base/any-realm.ts'
import {
  type HttpFailure,
  httpFailureOf,
  isClientResponse,
  maxRetryAfterMs,
  routeStatuses,
} from './http-failure.ts'

type Fields = Readonly<Record<string, unknown>>

/** A stored error keeps these fields, so it is classified the same way after a replay. */
export interface ReportedFailure extends Partial<HttpFailure> {
  /** Set if the account needs an operator, whatever the status says. */
  readonly lacks?: 'credit' | 'credentials'
}

/** The signs of an account problem. Messages match only at their start, since they may quote the user's text. */
const accountSigns = {
  credit: {
    codes: /^(insufficient_quota|billing_(error|not_active|hard_limit_reached)|BILLING_DISABLED)$/,
    message:
      /^(Your credit balance is too low|You have reached your specified (workspace )?API usage limits|Insufficient (Balance|credits))/,
  },
  credentials: {
    codes: /^(invalid_api_key|authentication_error|API_KEY_(INVALID|EXPIRED))$/,
    message: /^(API key (expired|not valid)|Incorrect API key provided)/,
  },
}
/** Shops and payment services use these too, about a customer. So they count only from a model's SDK. */
const commonSigns = /^(billing_error|authentication_error|Insufficient )/
/** DynamoDB cancels a transaction with a 400 and a reason for each item. These reasons are temporary. */
const temporaryReasons = /^(None|TransactionConflict|ThrottlingError|ProvisionedThroughputExceeded)$/
const sdkNames = /^(AI_|Gateway\w+Error)/
const maxBodyChars = 16_384
const maxParts = 16

/** Returns the failure that an error reports in its fields or its body. It ignores the error's causes. */
export function reportedFailureOf(error: object): ReportedFailure {
  const http = httpFailureOf(error)
  // The body of a successful response is data.
  if (http === undefined && isClientResponse(error)) return {}
  const parts = partsOf(error as Fields)
  // The numeric `code` of an `Error` need not be HTTP's: RabbitMQ has its own 404.
  const bodies = isError(error) ? parts.slice(1) : parts
  const status = http?.status ?? bodies.map(statusOf).find(Boolean)
  const isOfModel = isOfModelSdk(error) || !isError(error)
  const delayMs = http?.retryAfterMs ?? parts.map(delayMsOf).find((ms) => ms > 0)
  const lacks = accountProblemIn(parts, status, isOfModel)
  return {
    // A body that parses comes from the service itself, and not from a proxy.
    ...(routeStatuses.includes(status) && (http === undefined || parts.length > 1) && { isRetryable: false }),
    ...http,
    ...(status !== undefined && { status }),
    ...(isContended(error) && { isRetryable: true }),
    ...(delayMs !== undefined && { retryAfterMs: Math.min(delayMs, maxRetryAfterMs) }),
    ...(lacks !== undefined && { lacks }),
  }
}

/** Returns the error itself, followed by the objects nested in its body. */
function partsOf(error: Fields): Fields[] {
  const parts = [error]
  const add = (inner: unknown): void => {
    const isBody = typeof inner === 'object' && inner !== null && !isError(inner)
    if (isBody && parts.length < maxParts) parts.push(inner as Fields)
  }
  const bodies = [error['data'], parsed(error['responseBody']), (error['response'] as Fields)?.['data']]
  bodies.flat().forEach(add)
  for (const { error: inner, response, details } of parts) {
    add(inner)
    add((response as Fields | undefined)?.['error'])
    // Google lists its reasons and its delay there.
    if (Array.isArray(details)) details.forEach(add)
  }
  return parts
}

function parsed(body: unknown): unknown {
  try {
    return typeof body === 'string' && body.length <= maxBodyChars ? JSON.parse(body) : undefined
  } catch {
    return undefined
  }
}

function statusOf({ statusCode, status_code, status, code }: Fields): number | undefined {
  const isStatus = (value: unknown) =>
    (typeof value === 'number' || typeof value === 'string') && /^[45]\d\d$/.test(String(value))
  return Number([statusCode, status_code, status, code].find(isStatus)) || undefined
}

function delayMsOf({ retryAfterMs, retryDelay, retry_after, retryAfterSeconds }: Fields): number {
  const seconds = typeof retryDelay === 'string' ? /^([\d.]+)s$/.exec(retryDelay)?.[1] : undefined
  return Number(retryAfterMs) || Number(seconds ?? retry_after ?? retryAfterSeconds) * 1_000
}

/** Recognises the AI SDK by its error names, and OpenAI's and Anthropic's clients by a request id and a body. */
function isOfModelSdk(error: object): boolean {
  const hasId = 'requestID' in error || 'request_id' in error
  return 'lacks' in error || sdkNames.test(String((error as Fields)['name'])) || (hasId && 'error' in error)
}

/** Finds an account problem by its code, or by its message if the response has an error status other than 402. */
function accountProblemIn(
  parts: readonly Fields[],
  status: number | undefined,
  isOfModel: boolean,
): ReportedFailure['lacks'] {
  const { name, lacks } = parts[0] as Fields
  if (lacks === 'credit' || lacks === 'credentials') return lacks
  // To a payment service, a 402 means a declined card.
  if (status === 402 && sdkNames.test(String(name))) return 'credit'
  const matches = (pattern: RegExp, value: unknown) =>
    typeof value === 'string' && pattern.test(value) && (isOfModel || !commonSigns.test(value))
  return (['credit', 'credentials'] as const).find((problem) =>
    parts.some(
      ({ code, type, reason, message }) =>
        [code, type, reason].some((each) => matches(accountSigns[problem].codes, each)) ||
        (status !== undefined && status !== 402 && matches(accountSigns[problem].message, message)),
    ),
  )
}

/** Whether DynamoDB has cancelled a transaction for temporary reasons only. */
function isContended({ CancellationReasons: reasons }: { readonly CancellationReasons?: unknown }): boolean {
  const codes = Array.isArray(reasons) ? reasons.map((reason?: Fields) => String(reason?.['Code'])) : []
  return codes.some((code) => code !== 'None') && codes.every((code) => temporaryReasons.test(code))
}
