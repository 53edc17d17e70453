// Turns a service's unsuccessful HTTP responses into `AlthingError`s.
import { readStart } from '../../../core/base/read-start.ts'
import {
  AlthingError,
  type ErrorCode,
  type ErrorJson,
  errorFromJson,
} from '../../../core/contracts/errors.ts'
import type { HttpHeaders } from '../../../core/contracts/http.ts'
import type { HttpAnswer } from '../../../core/contracts/http-client.ts'
import { retryAfterMsIn } from '../../../core/retries/http-failure.ts'

const maxFailedBodyBytes = 1024 * 1024

const codesByStatus: Readonly<Record<number, ErrorCode>> = {
  401: 'unauthenticated',
  403: 'permission-denied',
  404: 'not-found',
  408: 'timeout',
  409: 'conflict',
  412: 'conflict',
  413: 'too-large',
  429: 'overloaded',
  502: 'unavailable',
  503: 'unavailable',
  504: 'timeout',
}

/** Builds the error for an unsuccessful response. `details` has its `status` and the start of its body. */
export function answerError(
  service: string,
  status: number,
  headers: HttpHeaders,
  text: string,
): AlthingError {
  const sentError = parseAlthingError(text)
  // Accept only the standard forms of Retry-After. A Unix time would use up the caller's whole deadline.
  const isStandard = /^\d{1,6}$|GMT$/.test(String(headers['retry-after']))
  const retryAfterMs = (isStandard ? retryAfterMsIn(headers) : 0) ?? 0
  const details = { ...sentError?.details, service, status, ...(retryAfterMs > 0 ? { retryAfterMs } : {}) }
  if (sentError !== undefined) {
    const { code, message, retryable, outcome } = sentError
    return new AlthingError(code, `${service}: ${message}`, { retryable, outcome, details })
  }
  const code = codesByStatus[status] ?? (status < 500 ? 'invalid-argument' : 'internal')
  const outcome = status < 500 ? 'none' : 'unknown'
  const bodyStart = text.length > 300 ? `${text.slice(0, 300)}…` : text
  return new AlthingError(code, `${service} answered with status ${status}`, {
    outcome,
    details: { ...details, body: bodyStart },
  })
}

/** Wraps a response with a failing status in an error, so that a policy can retry the call. */
export class FailedAnswer extends AlthingError {
  readonly answer: HttpAnswer

  constructor(service: string, answer: HttpAnswer, text: string) {
    const { status, headers } = answer
    const { message, outcome = 'unknown', details } = answerError(service, status, headers, text)
    super(codesByStatus[status] ?? 'unavailable', message, { outcome, details })
    this.answer = answer
  }
}

/** Buffers the body, up to a limit. After a retry nobody would read it, which would block its connection. */
export async function failedAnswer(service: string, answer: HttpAnswer): Promise<FailedAnswer> {
  const { status } = answer
  const body = isShortJson(answer.headers)
    ? Buffer.from(await answer.text())
    : await readStart(answer.body, maxFailedBodyBytes)
  const text = new TextDecoder().decode(body)
  const isCut = Number(answer.headers['content-length']) > body.length && body.length === maxFailedBodyBytes
  const headers = isCut ? { ...answer.headers, 'content-length': String(body.length) } : answer.headers
  let stream: HttpAnswer['body'] | undefined
  const buffered = {
    status,
    headers,
    // Create the stream lazily: it costs more than the rest of a refusal, and few callers read it.
    get body() {
      return (stream ??= new Blob([body]).stream())
    },
    text: () => Promise.resolve(text),
  }
  return new FailedAnswer(service, buffered, text)
}

/** Whether the body is short, uncompressed JSON. That can be read as text, which is far cheaper than a stream. */
function isShortJson(headers: HttpHeaders): boolean {
  return (
    Number(headers['content-length']) < maxFailedBodyBytes &&
    headers['content-encoding'] === undefined &&
    /^application\/json(; charset=utf-8)?$/.test(String(headers['content-type']))
  )
}

/** Parses an error in the JSON form that Althing's services and the gateway send. */
function parseAlthingError(text: string): AlthingError | undefined {
  if (!text.startsWith('{')) return undefined
  try {
    const { error } = JSON.parse(text) as { readonly error?: Partial<ErrorJson> }
    return typeof error?.code === 'string' && typeof error.message === 'string'
      ? errorFromJson(error as ErrorJson)
      : undefined
  } catch {
    return undefined
  }
}
