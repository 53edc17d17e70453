import net from 'node:net'
import type { Readable } from 'node:stream'
import { parseAddress } from '../core/contracts/address.ts'
import { AlthingError, invalidArgument } from '../core/contracts/errors.ts'
import {
  type CommandResult,
  type HttpProbe,
  type HttpProbeReply,
  type ProbeOptions,
  type Probes,
  maxProbeTextBytes,
} from '../core/contracts/world.ts'
import { ownGroup, signalGroup } from './child-group.ts'
import { spawnReason } from './spawn-reason.ts'

/** Health checks against real targets: a TCP port, an HTTP URL or a command. */
export class NodeProbes implements Probes {
  async tcp(address: string, options: ProbeOptions): Promise<void> {
    const { host, port } = parseAddress(address)
    await withProbeLimits<void>(address, options, (resolve, reject) => {
      const socket = net.connect({ host, port })
      socket.once('connect', () => resolve())
      socket.on('error', (cause) => reject(unavailable(address, cause)))
      return () => socket.destroy()
    })
  }

  async http(request: HttpProbe, options: ProbeOptions): Promise<HttpProbeReply> {
    const url = httpUrl(request.url)
    const client = url.protocol === 'https:' ? await import('node:https') : await import('node:http')
    return withProbeLimits<HttpProbeReply>(request.url, options, (resolve, reject) => {
      const { method = 'GET', headers = {} } = request
      const outgoing = client.request(url, {
        method,
        headers: { 'user-agent': 'althing', ...headers },
        agent: false,
      })
      outgoing.on('response', (response) => {
        const text = new HeadOfText()
        response.on('data', (chunk: Buffer) => text.add(chunk))
        response.on('error', (cause) => reject(unavailable(request.url, cause)))
        response.on('end', () => resolve({ status: response.statusCode ?? 0, text: text.text }))
      })
      outgoing.on('error', (cause) => reject(unavailable(request.url, cause)))
      outgoing.end(request.body)
      return () => outgoing.destroy()
    })
  }

  async command(argv: readonly [string, ...string[]], options: ProbeOptions): Promise<CommandResult> {
    const [program, ...args] = argv
    const { spawn } = await import('node:child_process')
    return withProbeLimits<CommandResult>(program, options, (resolve, reject) => {
      const child = spawn(program, args, {
        stdio: ['ignore', 'pipe', 'pipe'],
        env: { PATH: process.env['PATH'] ?? '/usr/bin:/bin' },
        ...ownGroup,
        windowsHide: true,
      })
      const text = new HeadOfText()
      child.once('error', (cause) => {
        reject(
          new AlthingError('not-found', `${program} cannot be started: ${spawnReason(program, cause)}`, {
            cause,
          }),
        )
      })
      // Without a free file descriptor there are no streams.
      for (const stream of [child.stdout, child.stderr] as (Readable | undefined)[])
        stream?.on('data', (chunk: Buffer) => text.add(chunk))
      child.once('close', (code) => resolve({ exitCode: code ?? undefined, output: text.text }))
      return () => signalGroup(child, 'SIGKILL')
    })
  }
}

/** Runs `start` with a timeout and an abort signal. The cleanup function that `start` returns always runs. */
function withProbeLimits<T>(
  what: string,
  { timeoutMs, signal }: ProbeOptions,
  start: (resolve: (value: T) => void, reject: (error: AlthingError) => void) => () => unknown,
): Promise<T> {
  const aborted = (): AlthingError =>
    new AlthingError('aborted', `${what}: aborted by the caller`, { cause: signal?.reason })
  if (signal?.aborted === true) return Promise.reject(aborted())
  return new Promise((resolve, reject) => {
    const end = (settle: () => void): void => {
      clearTimeout(timer)
      signal?.removeEventListener('abort', onAbort)
      settle()
      stop()
    }
    const fail = (error: AlthingError): void => end(() => reject(error))
    const onAbort = (): void => fail(aborted())
    // This comes first, so that no timer or listener is left if it throws.
    const stop = start((value) => end(() => resolve(value)), fail)
    const timer = setTimeout(() => {
      fail(new AlthingError('timeout', `${what}: no answer within ${timeoutMs} ms`))
    }, timeoutMs)
    signal?.addEventListener('abort', onAbort, { once: true })
  })
}

/** Collects the first bytes of a stream, and discards the rest. */
class HeadOfText {
  readonly #chunks: Buffer[] = []
  #byteCount = 0

  add(chunk: Buffer): void {
    const kept = chunk.subarray(0, maxProbeTextBytes - this.#byteCount)
    if (kept.byteLength === 0) return
    this.#byteCount += kept.byteLength
    this.#chunks.push(kept)
  }

  get text(): string {
    return Buffer.concat(this.#chunks).toString('utf8')
  }
}

function httpUrl(text: string): URL {
  const url = URL.canParse(text) ? new URL(text) : undefined
  if (url !== undefined && ['http:', 'https:'].includes(url.protocol)) return url
  throw invalidArgument('url', text, "of the form 'http://HOST:PORT/PATH' or 'https://...'")
}

function unavailable(what: string, cause: Error): AlthingError {
  const reason = cause.message === '' ? ((cause as NodeJS.ErrnoException).code ?? cause.name) : cause.message
  return new AlthingError('unavailable', `${what}: ${reason}`, { cause })
}
