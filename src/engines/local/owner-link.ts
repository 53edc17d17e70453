import { Slots } from '../../core/admission/slots.ts'
import { LinkedSignal, withAnySignal } from '../../core/base/any-signal.ts'
import { errorText } from '../../core/base/error-text.ts'
import { InOrder } from '../../core/base/in-order.ts'
import { sharedAbortController } from '../../core/base/shared-abort.ts'
import { blobLimits } from '../../core/contracts/blobs.ts'
import { AlthingError, isAlthingError, withOutcome } from '../../core/contracts/errors.ts'
import type { CallOptions } from '../../core/contracts/store.ts'
import { abortedError, pause } from '../../core/contracts/waiting.ts'
import type { World } from '../../core/contracts/world.ts'
import { closedError } from '../../cluster/store/command-store.ts'
import { dialOwner, type MessageSocket } from '../../world/owner-socket.ts'
import type { CallLine } from './call-line.ts'
import {
  encode,
  isReadMethod,
  ownerProtocol,
  receiveItems,
  sendItems,
  type Target,
} from './owner-protocol.ts'

type Body = AsyncIterable<Uint8Array>

/** Further calls wait, so that a burst does not use up the owner's file descriptors. */
const maxCalls = 64
/** The owner enforces timeouts. If it has not answered this much later, it counts as stopped. */
const graceMs = 1_000
const retryMs = 100
const chunkBytes = 512 * 1_024

/** How a process that shares the folder reaches its owner, which may change. */
export interface Sharing {
  readonly line: CallLine
  dial(this: void): Promise<MessageSocket | undefined>
}

/**
 * Sends the calls of one contract to the process that owns a `file:` store. Each call has its own connection, unless
 * it can take the line of a process that shares the folder.
 */
export class OwnerLink {
  readonly #world: World
  readonly #directory: string
  readonly #target: Target
  readonly #sharing: Sharing | undefined
  readonly #closing = sharedAbortController()
  readonly #slots: Slots
  #answeredMs = -Infinity
  /** Calls connect in the order in which they were made. */
  readonly #dials = new InOrder()

  constructor(world: World, directory: string, target: Target, sharing?: Sharing) {
    this.#world = world
    this.#directory = directory
    this.#target = target
    this.#sharing = sharing
    // Broadcasts must arrive in order, whatever their sizes.
    this.#slots = new Slots(target === 'broadcast' ? 1 : maxCalls)
  }

  async call<T>(
    method: string,
    args: readonly unknown[],
    options: CallOptions = {},
    body?: Body,
  ): Promise<T> {
    const line = this.#sharing?.line
    if (line !== undefined && isTimed(method, body)) {
      const { signal, ...sent } = options
      const call = (any: AbortSignal) =>
        line.call([ownerProtocol, this.#target, method, args, sent], this.#limitOf(args, options, any))
      const { signal: closing } = this.#closing
      const answer = signal === undefined ? call(closing) : withAnySignal([signal, closing], call)
      return (await answer.catch((error: unknown) => this.#rethrow(error))) as T
    }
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
    const line = this.#sharing?.line
    if (line !== undefined && isTimed(method, body))
      return this.#streamOn(line, method, args, { signal, ...options })
    const request = encode([ownerProtocol, this.#target, method, args, options])
    const madeMs = this.#world.clock.monotonicMs()
    const limitMs = this.#limitMs(args, options)
    const untilMs = (): number =>
      (options.timeoutMs === undefined ? Math.max(madeMs, this.#answeredMs) : madeMs) + limitMs
    const isRead = isReadMethod(method)
    return this.#exchange(request, {
      signal,
      body,
      isRead,
      untilMs: isTimed(method, body) ? untilMs : undefined,
    })
  }

  /** Streams like `stream`. If the folder is shared, it goes on with each new owner, from `position`. */
  async *resumed<T>(
    method: string,
    args: readonly unknown[],
    position: () => CallOptions,
  ): AsyncGenerator<T> {
    for (;;) {
      const options = position()
      try {
        return yield* this.stream<T>(method, args, options)
      } catch (error) {
        const isOutage = isAlthingError(error, 'unavailable') || isAlthingError(error, 'timeout')
        if (this.#sharing === undefined || !isOutage) throw error
        await pause(this.#world, retryMs, options.signal)
      }
    }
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
      ready.reject(closedError('none'))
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
      fail(withCallOutcome(signal?.aborted === true ? abortedError(signal) : closedError('none')))
    const expire = (): void => fail(withCallOutcome(this.#error('timeout', 'did not answer in time')))
    const timer =
      untilMs === undefined ? undefined : timers.after(Math.max(0, untilMs() - clock.monotonicMs()), expire)
    const signals = [signal, this.#closing.signal]
    for (const each of signals) each?.addEventListener('abort', abort)
    try {
      if (signals.some((each) => each?.aborted)) abort()
      else socket = await this.#dials.run(() => this.#dial(() => failure !== undefined))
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

  async *#streamOn<T>(
    line: CallLine,
    method: string,
    args: readonly unknown[],
    { signal, ...options }: CallOptions,
  ): AsyncGenerator<T, undefined> {
    const linked = new LinkedSignal([signal, this.#closing.signal])
    const limit = this.#limitOf(args, options, linked.signal)
    try {
      yield* line.stream([ownerProtocol, this.#target, method, args, options], limit) as AsyncGenerator<T>
    } catch (error) {
      this.#rethrow(error)
    } finally {
      linked.release()
    }
  }

  /** The line takes this link's closing for an abort. */
  #rethrow(error: unknown): never {
    if (!this.#closing.signal.aborted || !isAlthingError(error, 'aborted')) throw error
    throw closedError(error.outcome)
  }

  #limitOf(args: readonly unknown[], options: CallOptions, signal: AbortSignal) {
    return { signal, timeoutMs: this.#limitMs(args, options), isGiven: options.timeoutMs !== undefined }
  }

  /** In a shared folder, it waits for the next owner. */
  async #dial(hasFailed: () => boolean): Promise<MessageSocket | undefined> {
    if (this.#sharing === undefined) return await dialOwner(this.#directory)
    while (!hasFailed()) {
      const socket = await this.#sharing.dial()
      if (socket !== undefined) return socket
      await pause(this.#world, retryMs)
    }
    return undefined
  }

  #limitMs(args: readonly unknown[], { timeoutMs }: CallOptions): number {
    const defaultMs = this.#target === 'blobs' ? blobLimits.timeoutMsDefault : 5_000
    return (timeoutMs ?? defaultMs) + waitMsOf(args) + graceMs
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

/** A blob's write takes as long as its size demands, so it has no timeout. */
function isTimed(method: string, body: Body | undefined): boolean {
  return body === undefined && method !== 'completeUpload'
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
