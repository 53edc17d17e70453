import { assertKnownOptions } from '../../core/contracts/known-options.ts'
import type { Duration } from '../../core/base/duration.ts'
import { errorText } from '../../core/base/error-text.ts'
import { objectFromBytes } from '../../core/base/json-bytes.ts'
import type { HttpResponse } from '../../blocks/cache/http/http-message.ts'
import { durationArgument } from '../../core/contracts/duration-argument.ts'
import {
  type AlthingError,
  asAlthingError,
  type ErrorJson,
  invalidArgument,
  refusal,
} from '../../core/contracts/errors.ts'
import { settledWithin } from '../../core/contracts/waiting.ts'
import type { Althing } from '../../blocks/althing.ts'
import { digestOf } from '../../core/block/digest.ts'
import { errorReply, type WebRequest } from '../visit.ts'
import { outageLevel } from '../../core/contracts/background-failure.ts'

/** Options for `Idempotency-Key` handling. `Native` is the framework's request type. */
export interface IdempotencyOptions<Native> {
  /** The instance returned by `open()`. */
  readonly althing: Pick<Althing, 'world' | 'transactions'>
  /** Identifies the caller, for example by user id. A request with a key but no caller gets 401. */
  readonly caller: (request: Native) => string | number | undefined | Promise<string | number | undefined>
  /** Returns a value that distinguishes requests to the same URL. Uploads require it. Default: the parsed body. */
  readonly fingerprint?: (request: Native) => unknown
  /** Rejects mutating requests without an `Idempotency-Key` with 400. Default false. */
  readonly required?: boolean
  /** How long a response is stored for replay. Default `'1d'`. */
  readonly keepFor?: Duration
  /** How long a duplicate waits for the first request before it gets 409. Default 0. */
  readonly waitTimeout?: Duration
  /**
   * How long a handler may take before its idempotency key is released, so that a retry can run. The first
   * handler may still be running then. It must be shorter than the framework's own timeout. Default: no limit.
   */
  readonly timeout?: Duration
}

/** One request and its handler, as a framework's adapter presents them. */
export interface Exchange<Native> extends Omit<WebRequest, 'remoteAddress'> {
  readonly native: Native
  /** The parsed body. Returns `undefined` if the request has a body that nothing has parsed. */
  body(): Promise<{ readonly value: unknown } | undefined>
  /** A deadline has answered the client already. */
  isAnswered(): boolean
  /**
   * Runs the handler, and returns its answer, or `undefined` if that is lost. The adapter holds the end of the
   * response back until `IdempotentRequests.answer` has resolved.
   */
  handle(): Promise<Answer | undefined>
  /** The start of an answer whose client has left, and which the handler has not ended. */
  abandoned?(): Answer | undefined
}

export interface Answer extends HttpResponse {
  /** Its stream broke off, so it cannot be replayed. */
  readonly isCut?: true
}

export function cutAnswer(status: number): Answer {
  return { status, headers: {}, body: new Uint8Array(), isCut: true }
}

type Identity = Readonly<{ key: string; caller: string; request: unknown }>

interface StoredAnswer extends Omit<Answer, 'body'> {
  /** The body in Base64, or `null` if it was too large or broke off. */
  readonly body: string | null
  /** Holds the key for a handler that has not answered. The answer follows under {@link lateOperation}. */
  readonly isPending?: true
}

/** Adapters may stop collecting a body beyond this. */
export const maxBodyBytes = 256 * 1024

const optionNames = ['althing', 'caller', 'fingerprint', 'required', 'keepFor', 'waitTimeout', 'timeout']
const safeMethods = ['GET', 'HEAD', 'OPTIONS']
const unstoredHeaders = ['set-cookie', 'date', 'connection', 'keep-alive', 'transfer-encoding']
const statuses: Readonly<Record<string, number>> = { running: 409, mismatch: 422, 'not-stored': 410 }
const messages = {
  noCaller: 'a request with an Idempotency-Key needs a known caller: authenticate first',
  unparsedBody:
    'an Idempotency-Key cannot be bound to this body: the server must parse it first, or set `fingerprint`',
  notPermitted: 'this server lacks permission to store an Idempotency-Key; see its log',
  unavailable: 'the Idempotency-Key cannot be checked now, because the store is unavailable; retry later',
  notChecked:
    'could not check or store an idempotency key; the request is rejected unless its handler has already run',
  lateNotStored:
    'could not store the response of a slow request under its idempotency key; a retry will not get that response',
}
const notStoredError = new Error('the response is a failure, so it is not stored under its idempotency key')
const lateOperation = 'http, answered late'
/** The caller of each framework request that has taken its key. A request may pass this middleware twice. */
const holders = new WeakMap<object, string>()

/** Handles the `Idempotency-Key` header for all frameworks: it runs a handler once, and replays the stored response. */
export class IdempotentRequests<Native> {
  readonly #options: IdempotencyOptions<Native>
  readonly #times: Readonly<Record<'keepFor' | 'waitTimeout' | 'timeout', number>>

  /** Throws `invalid-argument` or `missing-guarantee`. */
  constructor(options: IdempotencyOptions<Native>) {
    assertKnownOptions(options, optionNames)
    const { althing, caller, keepFor = '1d', waitTimeout = 0, timeout = '5m' } = options
    if (althing?.transactions === undefined)
      throw invalidArgument('althing', althing, 'the result of `open()`')
    if (typeof caller !== 'function')
      throw invalidArgument('caller', caller, 'a function that returns the id of the requesting user')
    this.#options = options
    this.#times = {
      keepFor: durationArgument('keepFor', keepFor, 1_000),
      waitTimeout: durationArgument('waitTimeout', waitTimeout),
      timeout: durationArgument('timeout', timeout, 1),
    }
  }

  appliesTo({ method, headers }: Pick<WebRequest, 'method' | 'headers'>): boolean {
    return (
      !safeMethods.includes(method) &&
      (headers['idempotency-key'] !== undefined || this.#options.required === true)
    )
  }

  /** Returns the reply to send in place of the handler's, or `undefined` if the handler has run. */
  async answer(exchange: Exchange<Native>): Promise<HttpResponse | undefined> {
    const { method, target, headers, native } = exchange
    // The standard puts the key in quotes; most clients do not.
    const key = String(headers['idempotency-key'] ?? '').replace(/^"(.*)"$/, '$1')
    if (!/^[ -~]{1,255}$/.test(key))
      return refuse(400, invalidArgument('Idempotency-Key', key, '1 to 255 printable ASCII characters'))
    const caller: unknown = (await this.#options.caller(native)) ?? ''
    if (caller === '') return refuse(401, refusal('unauthenticated', messages.noCaller))
    // As text, all objects would be the same caller.
    if (typeof caller !== 'string' && typeof caller !== 'number')
      throw invalidArgument('the result of caller', typeof caller, 'a string or a number')
    const body = await this.#fingerprintOf(exchange)
    if (body === undefined) return refuse(415, refusal('invalid-argument', messages.unparsedBody))
    const request = [method, target, digestOf(body.value)]
    return await this.#once(exchange, { key, caller: String(caller), request })
  }

  /** The value that tells requests to one URL apart. An upload or unparsed body has none, without `fingerprint`. */
  async #fingerprintOf(exchange: Exchange<Native>): ReturnType<Exchange<Native>['body']> {
    const { fingerprint } = this.#options
    if (fingerprint !== undefined) return { value: await fingerprint(exchange.native) }
    return /^multipart\//i.test(String(exchange.headers['content-type'])) ? undefined : await exchange.body()
  }

  /** Runs the handler if the key is new, and otherwise replays what is stored under it. */
  async #once(exchange: Exchange<Native>, identity: Identity): Promise<HttpResponse | undefined> {
    const { transactions, world } = this.#options.althing
    let hasRun = holders.get(exchange.native as object) === identity.caller
    try {
      if (hasRun) return void (await exchange.handle())
      const { keepFor, waitTimeout } = this.#times
      const stored = await transactions.once('http', { ...identity, keepFor, waitTimeout }, () => {
        if (exchange.isAnswered()) throw notStoredError
        hasRun = true
        holders.set(exchange.native as object, identity.caller)
        return this.#outcome(exchange, identity)
      })
      if (hasRun) return undefined
      if (stored.isPending !== true) return replayOf(stored)
      // The first request was too slow. Its answer may have been stored since, under `lateOperation`.
      const noAnswer = () =>
        Promise.reject<StoredAnswer>(stored.isCut ? interrupted(stored.status) : unanswered())
      return replayOf(await transactions.once(lateOperation, identity, noAnswer))
    } catch (thrown) {
      const error = asAlthingError(thrown)
      const status = statuses[String(error.details?.['idempotency'])]
      if (!hasRun && status !== undefined) return refuse(status, error)
      if (thrown !== notStoredError)
        world.logger.log(outageLevel(world.logger, error), messages.notChecked, { error: errorText(thrown) })
      if (hasRun) return undefined
      // The server lacks the permission, not its client, so no retry helps. Only the log names the keys.
      if (error.code === 'permission-denied' || error.code === 'unauthenticated')
        return refuse(500, refusal(error.code, messages.notPermitted))
      return refuse(503, refusal('unavailable', messages.unavailable))
    }
  }

  /** Runs the handler, and returns what to store under the key. It rejects to free the key for a retry. */
  async #outcome(exchange: Exchange<Native>, identity: Identity): Promise<StoredAnswer> {
    const handling = exchange.handle()
    const { transactions, world } = this.#options.althing
    const { timeout, keepFor } = this.#times
    const timedOut = settledWithin(world, handling, timeout).then(() => 'late' as const)
    const answer = await Promise.race([handling, timedOut])
    if (typeof answer === 'object') {
      if (isFailure(answer)) throw notStoredError
      return storable(answer)
    }
    // The answer is late or lost. Only the user's own `timeout` frees the key. Otherwise it is marked as pending.
    const partialAnswer = exchange.abandoned?.()
    const freesKey = answer === 'late' && partialAnswer === undefined && this.#options.timeout !== undefined
    const storeLate = async (late: Answer | undefined): Promise<void> => {
      if (late === undefined || (freesKey && isFailure(late))) return
      const operation = freesKey ? 'http' : lateOperation
      await transactions.once(operation, { ...identity, keepFor }, () => storable(late))
    }
    handling.then(storeLate).catch((error: unknown) => {
      world.logger.log('warn', messages.lateNotStored, { error: errorText(error) })
    })
    if (freesKey) throw unanswered()
    return { ...storable(partialAnswer ?? refuse(409, unanswered())), isPending: true }
  }
}

function interrupted(status: number): AlthingError {
  const message = `the first request with this idempotency key was handled with status ${status}, but its response was interrupted and cannot be replayed`
  return refusal('not-found', message, { idempotency: 'not-stored' })
}

function unanswered(): AlthingError {
  return refusal('timeout', 'the first request with this idempotency key has not produced a response', {
    idempotency: 'running',
  })
}

/** Whether the key is freed for a retry. A handler that only lost its lock has run to its end, so it keeps the key. */
function isFailure({ status, body }: HttpResponse): boolean {
  const error = status === 503 ? objectFromBytes<{ error: ErrorJson }>(body)?.error : undefined
  return status >= 400 && !(error?.code === 'lost' && error.outcome === 'unknown')
}

function storable({ status, headers, body, isCut }: Answer): StoredAnswer {
  if (isCut) return { status, headers, body: null, isCut }
  return {
    status,
    headers: Object.fromEntries(Object.entries(headers).filter(([name]) => !unstoredHeaders.includes(name))),
    body: body.length > maxBodyBytes ? null : Buffer.from(body).toString('base64'),
  }
}

function replayOf({ status, headers, body, isCut }: StoredAnswer): HttpResponse {
  if (isCut) return refuse(410, interrupted(status))
  const lost = `the first request with this idempotency key was handled with status ${status}, but its response exceeded 256 KiB and cannot be replayed`
  if (body === null) return refuse(410, refusal('too-large', lost))
  return { status, headers: { ...headers, 'idempotent-replayed': 'true' }, body: Buffer.from(body, 'base64') }
}

function refuse(status: number, error: AlthingError): HttpResponse {
  return errorReply(status, error, error.retryable ? { 'retry-after': '1' } : {})
}
