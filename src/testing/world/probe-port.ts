import { textFromBytes } from '../../core/base/bytes.ts'
import { jsonBytes } from '../../core/base/json-bytes.ts'
import { AlthingError, invalidArgument } from '../../core/contracts/errors.ts'
import {
  type CommandResult,
  type Connection,
  type HttpProbe,
  type HttpProbeReply,
  type Listener,
  type Network,
  type ProbeOptions,
  type Probes,
  maxProbeTextBytes,
  type World,
} from '../../core/contracts/world.ts'
import type { SimulatedLoop } from './simulated-loop.ts'

/**
 * Simulates external commands. Returns a command's result and duration (default: 1 ms), or `undefined` if it
 * does not exist.
 */
export type SimulatedCommands = (
  argv: readonly string[],
) => (CommandResult & { readonly takesMs?: number }) | undefined

/** Simulated health probes. An HTTP probe is one frame each way, and {@link answerHttp} is its server. */
export class ProbePort implements Probes {
  readonly #loop: SimulatedLoop
  readonly #network: Network
  readonly #commands: SimulatedCommands

  constructor(loop: SimulatedLoop, network: Network, commands: SimulatedCommands) {
    this.#loop = loop
    this.#network = network
    this.#commands = commands
  }

  async tcp(address: string, options: ProbeOptions): Promise<void> {
    const connection = await this.#network.connect(address, options)
    connection.close()
  }

  async http(request: HttpProbe, options: ProbeOptions): Promise<HttpProbeReply> {
    const url = URL.canParse(request.url) ? new URL(request.url) : undefined
    if (url === undefined || !['http:', 'https:'].includes(url.protocol)) {
      throw invalidArgument('url', request.url, "of the form 'http://HOST:PORT/PATH' or 'https://...'")
    }
    const port = url.port === '' ? { 'http:': 80, 'https:': 443 }[url.protocol] : url.port
    const connection = await this.#network.connect(`${url.hostname}:${port}`, options)
    return this.#withTimeout(request.url, options, (resolve, reject) => {
      connection.handle({
        frame: (frame) => {
          const { status, text } = JSON.parse(textFromBytes(frame)) as HttpProbeReply
          resolve({ status, text: text.slice(0, maxProbeTextBytes) })
        },
        closed: (cause) => {
          const message = `${request.url}: the connection was closed before a response arrived`
          reject(new AlthingError('unavailable', message, { cause }))
        },
      })
      connection.send(jsonBytes({ method: 'GET', ...request }))
      return () => connection.close()
    })
  }

  async command(argv: readonly [string, ...string[]], options: ProbeOptions): Promise<CommandResult> {
    const result = this.#commands(argv)
    if (result === undefined) throw new AlthingError('not-found', `${argv[0]}: no such program`)
    return this.#withTimeout(argv[0], options, (resolve) => {
      const { takesMs = 1, exitCode, output } = result
      return this.#loop.simulation.after(takesMs, () => {
        this.#loop.dispatch('command', this, argv[0], () => resolve({ exitCode, output }))
      })
    })
  }

  /**
   * Runs a probe until it settles, times out or is aborted. `start` begins it, and returns a function that stops it.
   */
  #withTimeout<T>(
    what: string,
    { timeoutMs, signal }: ProbeOptions,
    start: (resolve: (value: T) => void, reject: (error: AlthingError) => void) => () => void,
  ): Promise<T> {
    return new Promise((resolve, reject) => {
      let isOver = false
      const end = (settle: () => void): void => {
        if (isOver) return
        isOver = true
        cancel()
        signal?.removeEventListener('abort', onAbort)
        this.#loop.unref()
        settle()
        stop()
      }
      const onAbort = (): void =>
        end(() => reject(new AlthingError('aborted', `${what}: aborted by the caller`)))
      const cancel = this.#loop.simulation.after(timeoutMs, () => {
        this.#loop.dispatch('probe', this, 'timeout', () => {
          end(() => reject(new AlthingError('timeout', `${what}: no answer within ${timeoutMs} ms`)))
        })
      })
      this.#loop.ref()
      signal?.addEventListener('abort', onAbort, { once: true })
      const stop = start(
        (value) => end(() => resolve(value)),
        (error) => end(() => reject(error)),
      )
      if (signal?.aborted === true) onAbort()
    })
  }
}

/** Serves simulated HTTP probes on `host:port`. If the handler throws or hangs, the probe gets no response. */
export function answerHttp(
  world: World,
  address: string,
  handler: (request: HttpProbe) => HttpProbeReply | Promise<HttpProbeReply>,
): Promise<Listener> {
  const answer = async (connection: Connection, frame: Uint8Array): Promise<void> => {
    const reply = await handler(JSON.parse(textFromBytes(frame)) as HttpProbe)
    connection.send(jsonBytes(reply))
  }
  return world.network.listen(address, (connection) => {
    connection.handle({
      frame: (frame) => void answer(connection, frame).catch(() => {}),
      closed: () => {},
    })
  })
}
