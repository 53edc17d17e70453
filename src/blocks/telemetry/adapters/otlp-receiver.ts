import { promisify } from 'node:util'
import { gzip } from 'node:zlib'
import { errorText } from '../../../core/base/error-text.ts'
import { withoutCredentials } from '../../../core/base/url-text.ts'
import { isAlthingError, AlthingError, invalidArgument, refusal } from '../../../core/contracts/errors.ts'
import { receiverHeader } from '../otlp/otlp-messages.ts'
import type { PostClient } from './post-client.ts'

/** Takes OTLP, and what else is posted to it. */
export interface Receiver {
  /** Resolves with the body of the answer. Rejects with a `retryable` error where the same may be sent again. */
  post(path: string, body: Uint8Array, type: 'application/x-protobuf' | 'application/json'): Promise<Buffer>
  /** Whether it is an Althing node or console. An empty export of the signal finds out. */
  isAlthing(signal: Signal): Promise<boolean>
  close(): Promise<void>
}

export interface HttpReceiverOptions {
  /** The paths are added to it. */
  readonly url: string
  /** Of the URL itself: nothing is added. */
  readonly isWhole?: boolean
  readonly headers?: Readonly<Record<string, string>>
  /** Long bodies of OTLP are sent with gzip. The nodes' other routes take none. */
  readonly isPacked: boolean
  /** PEM of the authorities of its certificate; default: those of Node.js. */
  readonly ca?: string | undefined
}

/** By OTLP, what was refused so may be sent again. */
const retryable: readonly number[] = [429, 502, 503, 504]
/** Shorter bodies gain nothing. */
const minPackedBytes = 1_024
/** A receiver may be upgraded, so every hundredth question asks it again. */
const askEvery = 100
const pack = promisify(gzip)

export class HttpReceiver implements Receiver {
  readonly #options: HttpReceiverOptions
  #client: Promise<PostClient> | undefined
  #isAlthing = false
  #questions = 0

  constructor(options: HttpReceiverOptions) {
    this.#options = options
  }

  async post(path: string, body: Uint8Array, type: string): Promise<Buffer> {
    const { url, isWhole = false, headers, isPacked, ca } = this.#options
    const base = url.replace(isWhole ? /\/v1\/\w+\/*$/ : /\/+$/, '')
    const target = isWhole && path.startsWith('/v1/') ? url : `${base}${path}`
    const isPlain = !isPacked || type !== 'application/x-protobuf' || body.byteLength < minPackedBytes
    this.#client ??= import('./post-client.ts').then((module) => new module.PostClient(url, ca))
    const client = await this.#client
    const fields = { ...headers, 'content-type': type, ...(isPlain ? {} : { 'content-encoding': 'gzip' }) }
    const bytes = isPlain ? body : await pack(body, { level: 1 })
    const { status, text, ...answer } = await client.post(target, fields, bytes).catch((cause: unknown) => {
      const problem = `${withoutCredentials(target)} does not answer: ${errorText(cause)}`
      throw new AlthingError('unavailable', problem, { cause })
    })
    this.#isAlthing ||= receiverHeader in answer.headers
    if (status < 300) return answer.bytes
    const message = `${withoutCredentials(target)} answered ${status}: ${text.slice(0, 200)}`
    if (status === 413) throw refusal('too-large', message)
    throw retryable.includes(status) ? new AlthingError('unavailable', message) : refusal('failed', message)
  }

  async isAlthing(signal: Signal): Promise<boolean> {
    if (!this.#isAlthing && this.#questions % askEvery === 0)
      await this.post(`/v1/${signal}`, new Uint8Array(), 'application/x-protobuf').catch((error: unknown) => {
        // Another back end may refuse an empty export, which answers the question too.
        if (!isAlthingError(error, 'failed')) throw error
      })
    this.#questions += 1
    return this.#isAlthing
  }

  async close(): Promise<void> {
    const client = await this.#client
    client?.close()
  }
}

export type Signal = 'traces' | 'logs' | 'metrics'

type Environment = Readonly<Record<string, string | undefined>>

/** The user's own back end: `to`, else as the environment says, by OpenTelemetry's variables too. Throws `invalid-argument`. */
export function backEndOf(
  to: string | undefined,
  signal: Signal,
  env: Environment = process.env,
): HttpReceiverOptions | undefined {
  const isGiven = (name: string): boolean => (env[name] ?? '') !== ''
  const own = `OTEL_EXPORTER_OTLP_${signal.toUpperCase()}`
  const name = ['ALTHING_OTLP', `${own}_ENDPOINT`, 'OTEL_EXPORTER_OTLP_ENDPOINT'].find(isGiven)
  const url = to ?? (name === undefined ? undefined : env[name])
  if (url === undefined) return undefined
  const field = to === undefined ? (name ?? '') : 'traces.to'
  if (!URL.canParse(url) || !/^https?:/.test(url))
    throw invalidArgument(
      field,
      withoutCredentials(url),
      "an http:// or https:// URL, such as 'http://localhost:4318'",
    )
  return {
    url,
    isWhole: field === `${own}_ENDPOINT`,
    headers: headersIn(env[`${own}_HEADERS`] ?? env['OTEL_EXPORTER_OTLP_HEADERS'] ?? ''),
    isPacked: (env[`${own}_COMPRESSION`] ?? env['OTEL_EXPORTER_OTLP_COMPRESSION']) === 'gzip',
  }
}

/** `name=value,name=value`, URL-encoded. */
function headersIn(text: string): Record<string, string> {
  const pairs = text.split(',').filter((pair) => pair.includes('='))
  return Object.fromEntries(
    pairs.map((pair) => {
      const [name = '', ...value] = pair.split('=')
      return [name.trim().toLowerCase(), decoded(value.join('=').trim())]
    }),
  )
}

function decoded(value: string): string {
  try {
    return decodeURIComponent(value)
  } catch {
    return value
  }
}
