import { BurstTracker } from '../../core/admission/burst-tracker.ts'
import { AlthingError, errorFromJson, isAlthingError } from '../../core/contracts/errors.ts'
import { pause, untilAborted } from '../../core/contracts/waiting.ts'
import type { World } from '../../core/contracts/world.ts'
import { closedError } from '../../cluster/store/command-store.ts'
import { type Settle, withDeadline } from '../../cluster/store/deadline.ts'
import type { MessageSocket } from '../../world/owner-socket.ts'
import {
  encode,
  isReadMethod,
  type LineAnswer,
  type LineRequest,
  lineOpening,
  type OwnerRequest,
  receiveItems,
} from './owner-protocol.ts'

interface Call {
  readonly message: Uint8Array
  readonly isRead: boolean
  readonly settle: Settle<unknown>
  isSent: boolean
}

interface Limit {
  readonly signal: AbortSignal
  readonly timeoutMs: number
  /** A default timeout restarts while the calls ahead are answered. One that the caller gave does not. */
  readonly isGiven?: boolean
}

const redialMs = 20

/**
 * Carries many calls and streams at once to a folder's owner, over one connection. Calls wait while the folder has no owner.
 * An owner that closes its store answers every write that it has begun, so the other calls go to its successor.
 * If it dies instead, the writes that were sent fail with the outcome `unknown`. No write is applied twice.
 */
export class CallLine {
  readonly #world: World
  readonly #dial: () => Promise<MessageSocket | undefined>
  readonly #bursts: BurstTracker
  readonly #calls = new Map<number, Call>()
  #lastId = 0
  #socket: MessageSocket | undefined
  #isConnecting = false
  #isClosed = false

  constructor(world: World, dial: () => Promise<MessageSocket | undefined>) {
    this.#world = world
    this.#dial = dial
    this.#bursts = new BurstTracker(world)
  }

  /** Encodes the request at once, so the caller may reuse its buffers. */
  call(request: OwnerRequest, limit: Limit): Promise<unknown> {
    return this.#ask([++this.#lastId, 'call', request], isReadMethod(request[2]), limit)
  }

  /** Asks for each item when it is needed. The timeout covers the first. A new owner ends it with `unavailable`. */
  async *stream(request: OwnerRequest, limit: Limit): AsyncGenerator<unknown, undefined> {
    const id = ++this.#lastId
    try {
      let next = (await this.#ask([id, 'open', request], true, limit)) as IteratorResult<unknown>
      while (next.done !== true) {
        yield next.value
        next = (await this.#next(id, limit.signal)) as IteratorResult<unknown>
      }
    } finally {
      this.#calls.delete(id)
      void this.#socket?.send(encode(['item', [id, 'cancel'] satisfies LineRequest]))
    }
  }

  close(): void {
    this.#isClosed = true
    this.#socket?.close()
    this.#fail(
      () => true,
      (call) => closedError(outcomeOf(call)),
    )
  }

  #ask(request: LineRequest, isRead: boolean, limit: Limit): Promise<unknown> {
    const [id] = request
    const bound = {
      timeoutMs: limit.timeoutMs,
      bursts: this.#bursts,
      outcome: () => outcomeOf(this.#calls.get(id)),
      abandoned: () => void this.#calls.delete(id),
    }
    const options = { signal: limit.signal, timeoutMs: limit.isGiven ? limit.timeoutMs : undefined }
    return withDeadline(this.#world, options, bound, (settle) => this.#add(request, isRead, settle))
  }

  #next(id: number, signal: AbortSignal): Promise<unknown> {
    const next = new Promise((resolve, reject) => this.#add([id, 'next'], true, { resolve, reject }))
    return untilAborted(next, signal)
  }

  #add(request: LineRequest, isRead: boolean, settle: Settle<unknown>): void {
    const call = { message: encode(['item', request]), isRead, settle, isSent: false }
    if (this.#isClosed) return settle.reject(closedError(outcomeOf(call)))
    this.#calls.set(request[0], call)
    if (this.#socket !== undefined) send(this.#socket, call)
    else if (!this.#isConnecting) void this.#keepConnected()
  }

  async #keepConnected(): Promise<void> {
    this.#isConnecting = true
    while (this.#calls.size > 0) {
      const socket = await this.#dial().catch((error: unknown) => this.#refuseAll(error))
      if (socket !== undefined) await this.#exchange(socket)
      if (this.#calls.size > 0) await pause(this.#world, redialMs)
    }
    this.#isConnecting = false
  }

  /** Sends calls and hands out their answers, until the connection ends. */
  async #exchange(socket: MessageSocket): Promise<void> {
    try {
      await socket.send(encode(lineOpening))
      const answers = receiveItems(socket)
      await answers.next()
      if (this.#isClosed) return
      this.#socket = socket
      for (const call of this.#calls.values()) send(socket, call)
      for await (const answer of answers) this.#settle(answer as LineAnswer)
    } catch (cause) {
      if (isAlthingError(cause, 'incompatible-peer')) this.#refuseAll(cause)
      const problem = 'the process that owned the data folder ended before it answered'
      this.#fail(
        (call) => outcomeOf(call) === 'unknown',
        () => new AlthingError('unavailable', problem, { outcome: 'unknown', cause }),
      )
    } finally {
      this.#socket = undefined
      socket.close()
      for (const call of this.#calls.values()) call.isSent = false
    }
  }

  #settle([id, kind, content]: LineAnswer): void {
    const call = this.#calls.get(id)
    this.#calls.delete(id)
    if (kind === 'item') call?.settle.resolve(content)
    else call?.settle.reject(errorFromJson(content))
  }

  #refuseAll(error: unknown): undefined {
    this.#fail(
      () => true,
      () => error,
    )
  }

  #fail(isAffected: (call: Call) => boolean, errorFor: (call: Call) => unknown): void {
    for (const [id, call] of this.#calls) {
      if (!isAffected(call)) continue
      this.#calls.delete(id)
      call.settle.reject(errorFor(call))
    }
  }
}

function send(socket: MessageSocket, call: Call): void {
  call.isSent = true
  void socket.send(call.message)
}

function outcomeOf(call: Call | undefined): 'none' | 'unknown' | undefined {
  if (call?.isRead === true) return undefined
  return call?.isSent === true ? 'unknown' : 'none'
}
