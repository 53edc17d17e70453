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

const codes: Readonly<Record<number, ErrorCode>> = {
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

/** What an answer says that is no success. `details` has its `status` and the beginning of its body. */
export function answerError(
  service: string,
  status: number,
  headers: HttpHeaders,
  text: string,
): AlthingError {
  const said = ownError(text)
  // A caller is waiting, so only the standard's forms count. A Unix time would use up its whole deadline.
  const isStandard = /^\d{1,6}$|GMT$/.test(String(headers['retry-after']))
  const retryAfterMs = (isStandard ? retryAfterMsIn(headers) : 0) ?? 0
  const details = { ...said?.details, service, status, ...(retryAfterMs > 0 ? { retryAfterMs } : {}) }
  if (said !== undefined) {
    const { code, message, retryable, outcome } = said
    return new AlthingError(code, `${service}: ${message}`, { retryable, outcome, details })
  }
  const code = codes[status] ?? (status < 500 ? 'invalid-argument' : 'internal')
  const outcome = status < 500 ? 'none' : 'unknown'
  const start = text.length > 300 ? `${text.slice(0, 300)}…` : text
  return new AlthingError(code, `${service} answered with status ${status}`, {
    outcome,
    details: { ...details, body: start },
  })
}

/** An answer with a failing status. To policies it is an error, so that another attempt may take its place. */
export class FailedAnswer extends AlthingError {
  readonly answer: HttpAnswer

  constructor(service: string, answer: HttpAnswer, text: string) {
    const { status, headers } = answer
    const { message, outcome = 'unknown', details } = answerError(service, status, headers, text)
    super(codes[status] ?? 'unavailable', message, { outcome, details })
    this.answer = answer
  }
}

/** Reads the body: nobody else would when there is another attempt, and its connection waits for that. A longer one is cut off. */
export async function failedAnswer(service: string, answer: HttpAnswer): Promise<FailedAnswer> {
  const { status } = answer
  const body = isShortJson(answer.headers)
    ? Buffer.from(await answer.text())
    : await readStart(answer.body, maxFailedBodyBytes)
  const text = new TextDecoder().decode(body)
  const isCut = Number(answer.headers['content-length']) > body.length && body.length === maxFailedBodyBytes
  const headers = isCut ? { ...answer.headers, 'content-length': String(body.length) } : answer.headers
  let stream: HttpAnswer['body'] | undefined
  const kept = {
    status,
    headers,
    // A stream costs more than the rest of a refusal, and few callers read it.
    get body() {
      return (stream ??= new Blob([body]).stream())
    },
    text: () => Promise.resolve(text),
  }
  return new FailedAnswer(service, kept, text)
}

/** Such a body can be read as text, which costs far less than a stream. */
function isShortJson(headers: HttpHeaders): boolean {
  return (
    Number(headers['content-length']) < maxFailedBodyBytes &&
    headers['content-encoding'] === undefined &&
    /^application\/json(; charset=utf-8)?$/.test(String(headers['content-type']))
  )
}

/** Services that are built with Althing, and the gateway, send errors in this form. */
function ownError(text: string): AlthingError | undefined {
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
