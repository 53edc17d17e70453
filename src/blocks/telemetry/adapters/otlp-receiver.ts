import { promisify } from 'node:util'
import { gzip } from 'node:zlib'
import { errorText } from '../../../core/base/error-text.ts'
import { withoutCredentials } from '../../../core/base/url-text.ts'
import { AlthingError, invalidArgument, refusal } from '../../../core/contracts/errors.ts'
import type { PostClient } from './post-client.ts'

/** Takes OTLP, and what else is posted to it. */
export interface Receiver {
  /** Resolves with the body of the answer. Rejects with a `retryable` error where the same may be sent again. */
  post(path: string, body: Uint8Array, type: 'application/x-protobuf' | 'application/json'): Promise<string>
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
const packedBytesMin = 1_024
const pack = promisify(gzip)

export class HttpReceiver implements Receiver {
  readonly #options: HttpReceiverOptions
  #client: Promise<PostClient> | undefined

  constructor(options: HttpReceiverOptions) {
    this.#options = options
  }

  async post(path: string, body: Uint8Array, type: string): Promise<string> {
    const { url, isWhole = false, headers, isPacked, ca } = this.#options
    const target = isWhole ? url : `${url.replace(/\/+$/, '')}${path}`
    const isPlain = !isPacked || type !== 'application/x-protobuf' || body.byteLength < packedBytesMin
    this.#client ??= import('./post-client.ts').then((module) => new module.PostClient(url, ca))
    const client = await this.#client
    const fields = { ...headers, 'content-type': type, ...(isPlain ? {} : { 'content-encoding': 'gzip' }) }
    const bytes = isPlain ? body : await pack(body, { level: 1 })
    const { status, text } = await client.post(target, fields, bytes).catch((cause: unknown) => {
      const problem = `${withoutCredentials(target)} does not answer: ${errorText(cause)}`
      throw new AlthingError('unavailable', problem, { cause })
    })
    if (status < 300) return text
    const message = `${withoutCredentials(target)} answered ${status}: ${text.slice(0, 200)}`
    if (status === 413) throw refusal('too-large', message)
    throw retryable.includes(status) ? new AlthingError('unavailable', message) : refusal('failed', message)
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
