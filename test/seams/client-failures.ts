// What the real HTTP clients and SDKs throw or return, collected from a server on loopback.
import { once } from 'node:events'
import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { createOpenAICompatible } from '@ai-sdk/openai-compatible'
import Anthropic from '@anthropic-ai/sdk'
import { GetObjectCommand, S3Client } from '@aws-sdk/client-s3'
import { generateText } from 'ai'
import axios from 'axios'
import got from 'got'
import ky from 'ky'
import OpenAI from 'openai'
import { Stripe } from 'stripe'
import { request } from 'undici'

export type Trouble = 400 | 401 | 404 | 409 | 429 | 503 | 'timeout' | 'refused'
export const troubles: readonly Trouble[] = [400, 401, 404, 409, 429, 503, 'timeout', 'refused']
/** The `Retry-After` of 429 and 503. */
export const askedMs = 12_000

export interface ClientFailure {
  readonly client: string
  readonly trouble: Trouble
  readonly isThrown: boolean
  readonly value: unknown
}

type Client = (url: string, timeout: number) => Promise<unknown>

const signalOf = (ms: number) => ({ signal: AbortSignal.timeout(ms) })

export const clients = {
  fetch: (url, timeout) => fetch(url, signalOf(timeout)),
  undici: (url, timeout) => request(url, signalOf(timeout)),
  axios: (url, timeout) => axios(url, { timeout, proxy: false }),
  'axios, returning': (url, timeout) => axios(url, { timeout, proxy: false, validateStatus: null }),
  got: (url, timeout): Promise<unknown> => got(url, { retry: { limit: 0 }, timeout: { request: timeout } }),
  'got, returning': (url, timeout): Promise<unknown> =>
    got(url, { retry: { limit: 0 }, timeout: { request: timeout }, throwHttpErrors: false }),
  ky: (url, timeout) => ky(url, { retry: 0, timeout }),
  stripe(url, timeout) {
    const { hostname: host, port } = new URL(url)
    const options = { host, port, protocol: 'http', maxNetworkRetries: 0, timeout, telemetry: false } as const
    return new Stripe('sk_test', options).charges.create({})
  },
  openai: (baseURL, timeout) => new OpenAI({ baseURL, apiKey: 'k', maxRetries: 0, timeout }).models.list(),
  anthropic: (baseURL, timeout) =>
    new Anthropic({ baseURL, apiKey: 'k', maxRetries: 0, timeout }).models.list(),
  ai: (baseURL, timeout) => askModel(baseURL, timeout, 0),
  aws(endpoint, requestTimeout) {
    const s3 = new S3Client({
      endpoint,
      region: 'test',
      forcePathStyle: true,
      maxAttempts: 1,
      defaultsMode: 'standard',
      credentials: { accessKeyId: 'a', secretAccessKey: 'b' },
      requestHandler: { requestTimeout, throwOnRequestTimeout: true },
    })
    return s3.send(new GetObjectCommand({ Bucket: 'bucket', Key: 'key' }))
  },
} satisfies Record<string, Client>

export function askModel(baseURL: string, timeout: number, maxRetries: number): Promise<unknown> {
  const model = createOpenAICompatible({ name: 'local', baseURL })('model')
  return generateText({ model, prompt: 'hello', maxRetries, timeout })
}

export interface Reply {
  readonly headers?: Record<string, string> | undefined
  /** The error's code, in the form of OpenAI and Stripe, or of AWS. */
  readonly code?: string
}

/** Serves one kind of trouble while `use` runs. */
export async function withTrouble<T>(
  trouble: number | 'timeout' | 'refused',
  { headers, code = 'Refused' }: Reply,
  use: (url: string, timeoutMs: number) => Promise<T>,
): Promise<T> {
  const server: Server = createServer(({ url }, response) => {
    if (typeof trouble !== 'number') return
    const isS3 = url?.startsWith('/bucket') === true
    response.writeHead(trouble, { 'content-type': isS3 ? 'application/xml' : 'application/json', ...headers })
    const xml = `<Error><Code>${code}</Code><Message>no</Message></Error>`
    response.end(isS3 ? xml : JSON.stringify({ error: { message: 'no', code } }))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  if (trouble === 'refused') await once(server.close(), 'close')
  try {
    return await use(url, trouble === 'timeout' ? 100 : 60_000)
  } finally {
    server.close().closeAllConnections()
  }
}

export async function collectFailures(): Promise<ClientFailure[]> {
  const failures: ClientFailure[] = []
  for (const trouble of troubles) {
    const headers: Reply['headers'] =
      trouble === 429 || trouble === 503 ? { 'retry-after': String(askedMs / 1_000) } : {}
    const ask = (url: string, timeoutMs: number) =>
      Object.entries<Client>(clients).map(([client, call]) =>
        call(url, timeoutMs).then(
          (value) => ({ client, trouble, isThrown: false, value }),
          (value: unknown) => ({ client, trouble, isThrown: true, value }),
        ),
      )
    failures.push(...(await withTrouble(trouble, { headers }, (url, ms) => Promise.all(ask(url, ms)))))
  }
  return failures
}
