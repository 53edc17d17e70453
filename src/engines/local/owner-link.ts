import { Slots } from '../../core/admission/slots.ts'
import { errorText } from '../../core/base/error-text.ts'
import { InOrder } from '../../core/base/in-order.ts'
import { sharedAbortController } from '../../core/base/shared-abort.ts'
import { blobLimits } from '../../core/contracts/blobs.ts'
import { AlthingError, isAlthingError, refusal, withOutcome } from '../../core/contracts/errors.ts'
import type { CallOptions } from '../../core/contracts/store.ts'
import { abortedError, pause } from '../../core/contracts/waiting.ts'
import type { World } from '../../core/contracts/world.ts'
import { dialOwner, type MessageSocket } from '../../world/owner-socket.ts'
import { encode, ownerProtocol, receiveItems, sendItems, type Target } from './owner-protocol.ts'

type Body = AsyncIterable<Uint8Array>

/** Further calls wait, so that a burst does not use up the owner's file descriptors. */
const maxCalls = 64
/** The owner enforces timeouts. If it has not answered this much later, it counts as stopped. */
const graceMs = 1_000
const retryMs = 500
const chunkBytes = 512 * 1_024
const readMethods =
  /^(describe|range|leases|watch|events|get|head|list.*|status|state|queues|topics|read|offsetAt)$/

/** Sends the calls of one contract to the process that owns a `file:` store. Each call has its own connection. */
export class OwnerLink {
  readonly #world: World
  readonly #directory: string
  readonly #target: Target
  readonly #closing = sharedAbortController()
  readonly #slots: Slots
  #answeredMs = -Infinity
  /** Calls connect in the order in which they were made. */
  readonly #dials = new InOrder()

  constructor(world: World, directory: string, target: Target) {
    this.#world = world
    this.#directory = directory
    this.#target = target
    // Broadcasts must arrive in order, whatever their sizes.
    this.#slots = new Slots(target === 'broadcast' ? 1 : maxCalls)
  }

  async call<T>(
    method: string,
    args: readonly unknown[],
    options: CallOptions = {},
    body?: Body,
  ): Promise<T> {
    const items = this.stream<T>(method, args, options, body)
    const slots = waitMsOf(args) === 0 ? this.#slots : undefined
    const turn = slots?.enter()
    if (turn !== undefined) await turn
    try {
      return (await items.next()).value as T
    } finally {
      await items.return(undefined)
      slots?.leave()
    }
  }

  /** Streams a call's items. The timeout covers the first; a default timeout restarts whenever a call is answered. */
  stream<T>(
    method: string,
    args: readonly unknown[],
    { signal, ...options }: CallOptions,
    body?: Body,
  ): AsyncGenerator<T, undefined> {
    const { timeoutMs = this.#target === 'blobs' ? blobLimits.timeoutMsDefault : 5_000 } = options
    const request = encode([ownerProtocol, this.#target, method, args, options])
    const madeMs = this.#world.clock.monotonicMs()
    const limitMs = timeoutMs + waitMsOf(args) + graceMs
    const untilMs = (): number =>
      (options.timeoutMs === undefined ? Math.max(madeMs, this.#answeredMs) : madeMs) + limitMs
    // A blob's write takes as long as its size demands, so it has no timeout.
    const isTimed = body === undefined && method !== 'completeUpload'
    const isRead = readMethods.test(method)
    return this.#exchange(request, { signal, body, isRead, untilMs: isTimed ? untilMs : undefined })
  }

  /** Passes notices to `hear` until `stop`, and resubscribes after a break. `ready` settles with the first attempt. */
  listen<T>(
    args: readonly unknown[],
    hear: (notice: T) => void,
    subscribed?: () => void,
  ): { readonly ready: Promise<void>; readonly stop: () => void } {
    const stopped = new AbortController()
    const { signal } = stopped
    const ready = Promise.withResolvers<void>()
    const follow = async (): Promise<void> => {
      while (!signal.aborted && !this.#closing.signal.aborted) {
        try {
          const notices = this.stream<T>('listen', args, { signal })
          await notices.next()
          ready.resolve()
          subscribed?.()
          for await (const notice of notices) hear(notice)
        } catch (error) {
          ready.reject(error)
        }
        if (!this.#closing.signal.aborted) await pause(this.#world, retryMs, signal)
      }
      ready.reject(closedError())
    }
    void follow()
    return { ready: ready.promise, stop: () => stopped.abort() }
  }

  /** Calls in flight fail with `closed`. */
  close(): void {
    this.#closing.abort()
  }

  /** Connects, sends the request and its body, and yields the owner's answers until the end or the first failure. */
  async *#exchange<T>(
    request: Uint8Array,
    { signal, body, isRead, untilMs }: Exchange,
  ): AsyncGenerator<T, undefined> {
    const { timers, clock } = this.#world
    let socket: MessageSocket | undefined
    let failure: unknown
    let isSent = false
    const withCallOutcome = (error: AlthingError) =>
      isRead ? error : withOutcome(error, isSent ? 'unknown' : 'none')
    const fail = (error: unknown): void => {
      failure ??= error
      socket?.close()
    }
    const abort = (): void =>
      fail(withCallOutcome(signal?.aborted === true ? abortedError(signal) : closedError()))
    const expire = (): void => fail(withCallOutcome(this.#error('timeout', 'did not answer in time')))
    const timer =
      untilMs === undefined ? undefined : timers.after(Math.max(0, untilMs() - clock.monotonicMs()), expire)
    const signals = [signal, this.#closing.signal]
    for (const each of signals) each?.addEventListener('abort', abort)
    try {
      if (signals.some((each) => each?.aborted)) abort()
      else socket = await this.#dials.run(() => dialOwner(this.#directory))
      if (socket === undefined || failure !== undefined) throw new Error('it is not running')
      isSent = body === undefined
      await socket.send(request)
      const pieces = body && piecesOf(body, () => (isSent = true))
      if (pieces !== undefined) sendItems(socket, pieces).catch(fail)
      for await (const item of receiveItems(socket)) {
        if (failure !== undefined) throw failure
        timer?.cancel()
        this.#answeredMs = clock.monotonicMs()
        yield item as T
      }
    } catch (error) {
      if (failure !== undefined) throw failure
      // To this client, an owner that closes its store is an outage.
      if (isAlthingError(error) && error.code !== 'closed') throw error
      throw withCallOutcome(this.#error('unavailable', `is unreachable: ${errorText(error)}`))
    } finally {
      timer?.cancel()
      for (const each of signals) each?.removeEventListener('abort', abort)
      socket?.close()
    }
  }

  #error(code: 'timeout' | 'unavailable', what: string): AlthingError {
    return new AlthingError(code, `the process that owns ${this.#directory} ${what}`)
  }
}

interface Exchange {
  readonly signal: AbortSignal | undefined
  readonly body: Body | undefined
  readonly isRead: boolean
  /** Returns the deadline. It is called when the call gets its turn. */
  readonly untilMs: (() => number) | undefined
}

/** How long a read of a log may wait for records. */
function waitMsOf([, request]: readonly unknown[]): number {
  return Math.max(0, Number((request as { readonly waitMs?: number } | undefined)?.waitMs) || 0)
}

async function* piecesOf(body: Body, ended: () => void): AsyncGenerator<Uint8Array> {
  for await (const chunk of body)
    for (let at = 0; at < chunk.length; at += chunkBytes) yield chunk.subarray(at, at + chunkBytes)
  ended()
}

function closedError(): AlthingError {
  return refusal('closed', 'the store is closed')
}
