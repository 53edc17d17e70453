import { asAlthingError, refusal } from '../../core/contracts/errors.ts'
import { settledWithin } from '../../core/contracts/waiting.ts'
import type { World } from '../../core/contracts/world.ts'
import type { MessageSocket } from '../../world/owner-socket.ts'
import {
  encode,
  isReadMethod,
  type Items,
  type LineAnswer,
  type LineRequest,
  type OwnerRequest,
  receiveItems,
} from './owner-protocol.ts'

type Answer = (request: OwnerRequest, signal?: AbortSignal) => Promise<Items>

interface Stream {
  readonly items: AsyncIterator<unknown>
  readonly cancelled: AbortController
}

/** A guest that has not hung up by then is stopped or blocked. */
const hangUpMs = 1_000

/** The owner's end of a guest's `CallLine`. */
export class ServedLine {
  /** Settles when the guest has hung up. */
  readonly ended: Promise<void>
  readonly #socket: MessageSocket
  readonly #answer: Answer
  readonly #writes = new Set<Promise<void>>()
  readonly #streams = new Map<number, Stream>()
  #isDraining = false

  constructor(socket: MessageSocket, answer: Answer) {
    this.#socket = socket
    this.#answer = answer
    this.ended = this.#serve().finally(() => {
      for (const id of this.#streams.keys()) this.#cancel(id)
    })
  }

  /** Begins no more calls, answers the writes in flight, and then tells the guest that the rest had no effect. */
  async drain(world: World): Promise<void> {
    this.#isDraining = true
    await Promise.all(this.#writes)
    void this.#socket.send(encode(['end']))
    await settledWithin(world, this.ended, hangUpMs)
  }

  async #serve(): Promise<void> {
    void this.#socket.send(encode(['item', true]))
    for await (const item of receiveItems(this.#socket)) {
      const [id, kind, request] = item as LineRequest
      if (this.#isDraining) continue
      if (kind === 'call') this.#call(id, request)
      else if (kind === 'open') void this.#reply(id, this.#open(id, request))
      else if (kind === 'next') void this.#reply(id, this.#next(id))
      else this.#cancel(id)
    }
  }

  #call(id: number, request: OwnerRequest): void {
    const answered = this.#reply(
      id,
      this.#answer(request).then((items) => (items as unknown[])[0]),
    )
    if (isReadMethod(request[2])) return
    this.#writes.add(answered)
    void answered.then(() => this.#writes.delete(answered))
  }

  #open(id: number, request: OwnerRequest): Promise<IteratorResult<unknown>> {
    const cancelled = new AbortController()
    const answer = this.#answer
    async function* items(): AsyncGenerator<unknown> {
      yield* await answer(request, cancelled.signal)
    }
    this.#streams.set(id, { items: items(), cancelled })
    return this.#next(id)
  }

  async #next(id: number): Promise<IteratorResult<unknown>> {
    const stream = this.#streams.get(id)
    if (stream === undefined) throw refusal('unavailable', 'the data folder has a new owner')
    return await stream.items.next()
  }

  #cancel(id: number): void {
    const stream = this.#streams.get(id)
    this.#streams.delete(id)
    stream?.cancelled.abort()
    stream?.items.return?.().catch(() => {})
  }

  #reply(id: number, result: Promise<unknown>): Promise<void> {
    const send = (answer: LineAnswer): void => void this.#socket.send(encode(['item', answer]))
    return result.then(
      (value) => send([id, 'item', value]),
      (error: unknown) => send([id, 'error', asAlthingError(error).toJSON()]),
    )
  }
}
