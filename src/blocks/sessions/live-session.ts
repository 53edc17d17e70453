import { detached } from '../../core/base/async-context.ts'
import { exactJson } from '../../core/base/exact-json.ts'
import { LazySignal } from '../../core/base/lazy-signal.ts'
import { refusal } from '../../core/contracts/errors.ts'
import { logUserError } from '../../core/contracts/log-user-error.ts'
import { settledWithin } from '../../core/contracts/waiting.ts'
import type { World } from '../../core/contracts/world.ts'
import type { ClientLink } from './client-link.ts'
import { KeptMessages } from './kept-messages.ts'
import { maxInFlight, type MessageFrame, type ReceivedFrame } from './session-protocol.ts'
import type { Ownership, SessionRecord } from './session-store.ts'
import type { Session } from './session-types.ts'
import { receiveTraced } from './traced-message.ts'

/** What a session needs of the worker that has it. */
export interface SessionKeeper<State> {
  readonly world: World
  readonly name: string
  readonly maxPending: number
  readonly isDurable: boolean
  readonly spreadMs: number
  readonly quietMs: number
  receive(session: Session<State>, data: unknown): unknown
  /** Of a durable session. False when another has it now. */
  save(session: LiveSession<State>, record: SessionRecord): Promise<boolean>
  /** The client or the program wants no more of it. */
  ended(session: LiveSession<State>): void
  /** Another has it now. */
  lost(session: LiveSession<State>): void
}

interface Waiting {
  readonly number: number
  readonly data: unknown
  readonly characters: number
}

const maxUnreceivedCharacters = 262_144

/**
 * A session in the memory of its worker. Messages have their effects one after the other, each once: its number goes on with the state, wherever that goes.
 *
 *     client's message ─▶ waiting ─▶ receive() ─▶ (durable: saved) ─▶ the client is told that it was received
 *     send() ─▶ kept ─▶ (durable: saved) ─▶ the client; dropped when it says that it has it
 */
export class LiveSession<State> implements Session<State> {
  readonly id: string
  readonly user: string | undefined
  state: State
  ownership: Ownership
  /** Monotonic time since which no client is connected. */
  aloneSinceMs: number
  /** Monotonic time of the last record in the store. */
  savedMs: number
  readonly #secret: string
  readonly #keeper: SessionKeeper<State>
  readonly #gone = new LazySignal()
  readonly #kept: KeptMessages
  readonly #waiting: Waiting[] = []
  #waitingCharacters = 0
  /** The number of the client's last message that had its effect. */
  #received: number
  /** Of which the client may be told, as it will not have to send it again. */
  #safe: number
  /** Messages whose handler threw, while the client may still await their acknowledgement. */
  #failed: readonly number[] | undefined
  /** Numbers of messages to the client: the last that may go out, and the last that did on this connection. */
  #released: number
  #sent: number
  #link: ClientLink | undefined
  #working: Promise<void> | undefined
  #isHeld = false
  #isChanged = false

  constructor(
    keeper: SessionKeeper<State>,
    secret: string,
    id: string,
    ownership: Ownership,
    record: SessionRecord,
  ) {
    this.#keeper = keeper
    this.#secret = secret
    this.id = id
    this.ownership = ownership
    this.user = record.user
    this.state = record.state as State
    this.#received = this.#safe = record.received
    this.#failed = record.failed
    const limits = { messages: keeper.maxPending, characters: maxUnreceivedCharacters }
    this.#kept = new KeptMessages(limits, record.sent, record.messages)
    this.#released = record.sent
    this.#sent = this.#kept.received
    this.aloneSinceMs = this.savedMs = keeper.world.clock.monotonicMs()
  }

  get epoch(): number {
    return this.ownership.fence.token
  }

  get isConnected(): boolean {
    return this.#link !== undefined
  }

  get isHere(): boolean {
    return this.#gone.fired === undefined
  }

  get signal(): AbortSignal {
    return this.#gone.signal
  }

  get isWorking(): boolean {
    return this.#working !== undefined
  }

  get link(): ClientLink | undefined {
    return this.#link
  }

  send(data: unknown): void {
    if (!this.isHere) throw refusal('closed', 'the session is no longer on this worker', { session: this.id })
    this.#kept.add(data)
    if (this.#keeper.isDurable) this.change()
    else this.#release(this.#kept.last)
  }

  end(): void {
    if (this.isHere) this.#keeper.ended(this)
  }

  /** A client has come, or has come back: it and the worker tell each other what they have. */
  connect(link: ClientLink, received: number, isNew: boolean): void {
    if (link.isClosed) return
    if (received > this.#released || !this.#kept.acknowledge(received))
      return link.close('refused', 'the client acknowledged a message that was never sent')
    this.#link?.close('replaced', 'the session continues on another connection')
    this.#link = link
    link.attach({ frame: (frame) => this.#hear(frame), closed: (code) => this.#left(link, code) })
    const { spreadMs, quietMs } = this.#keeper
    const progress = { received: this.#safe, failed: this.#failed }
    link.send({ type: 'opened', session: this.#secret, isNew, ...progress, spreadMs, quietMs })
    this.#sent = this.#kept.received
    this.#release(this.#released)
  }

  /** Tells the client what was received; also that the worker is there. */
  tell(): void {
    const { spreadMs } = this.#keeper
    this.#link?.send({ type: 'received', number: this.#safe, spreadMs, failed: this.#failed })
  }

  /** Takes no more messages once the one at work is done. False when that takes longer than `timeoutMs`: then it goes on. */
  async hold(timeoutMs: number): Promise<boolean> {
    this.#isHeld = true
    if (this.#working !== undefined) await settledWithin(this.#keeper.world, this.#working, timeoutMs)
    if (this.#working === undefined) return true
    this.resume()
    return false
  }

  /** Takes no more messages. Returns the end of the one being handled, if there is one. */
  stopTaking(): Promise<unknown> | undefined {
    this.#isHeld = true
    return this.#working
  }

  resume(): void {
    this.#isHeld = false
    this.#work()
  }

  /** All that the next owner needs. Only right while no message is at work. */
  record(): SessionRecord {
    const { user, state, epoch } = this
    const { last, all } = this.#kept
    return { user, state, received: this.#received, sent: last, messages: all, epoch, failed: this.#failed }
  }

  /** It is here no more. Its client is still connected. */
  leave(reason: string): void {
    this.#gone.abort(
      refusal('closed', `the session is no longer on this worker: ${reason}`, { session: this.id }),
    )
  }

  /** After {@link leave}. */
  dismiss(why: 'moved' | 'ended', reason: string): void {
    // A durable session holds messages back until they are saved, but one that has ended saves nothing more.
    if (why === 'ended') this.#release(this.#kept.last)
    this.#link?.close(why, reason)
  }

  /** The number of the client's last message that came: the one at work is still the first of those that wait. */
  get #arrived(): number {
    return this.#received + this.#waiting.length
  }

  #hear(frame: MessageFrame | ReceivedFrame): void {
    if (frame.type === 'received') {
      if (frame.number > this.#sent || !this.#kept.acknowledge(frame.number))
        this.#link?.close('refused', 'the client acknowledged a message that was never sent')
      return
    }
    const { number, data } = frame
    // Sent again, as the client could not know that it came.
    if (number <= this.#arrived) return
    const characters = jsonLength(data)
    if (characters === undefined) return this.#link?.close('refused', 'a message is nested too deeply')
    const { messages, characters: maxCharacters } = maxInFlight
    const isTooMuch = this.#waiting.length >= messages || this.#waitingCharacters > maxCharacters
    if (number !== this.#arrived + 1 || isTooMuch)
      return this.#link?.close('refused', isTooMuch ? 'too many messages at once' : 'a message is missing')
    this.#waiting.push({ number, data, characters })
    this.#waitingCharacters += characters
    this.#work()
  }

  #left(link: ClientLink, code: number): void {
    if (this.#link !== link) return
    this.#link = undefined
    this.aloneSinceMs = this.#keeper.world.clock.monotonicMs()
    if (code === 1000) this.end()
  }

  /** Messages to the client may go out up to this one. */
  #release(number: number): void {
    this.#released = number
    const link = this.#link
    if (link === undefined) return
    while (this.#sent < number) link.send(this.#kept.frame(++this.#sent))
  }

  /** State or messages are to be saved. */
  change(): void {
    this.#isChanged = true
    this.#work()
  }

  #work(): void {
    if (this.#working !== undefined || !this.#mayWork) return
    // Not before this turn is over: who sends while a message is at work comes here again.
    this.#working = Promise.resolve()
      .then(() => this.#doAll())
      .finally(() => {
        this.#working = undefined
        if (this.#hasWork) this.#work()
      })
  }

  get #mayWork(): boolean {
    return this.isHere && !this.#isHeld
  }

  get #hasWork(): boolean {
    return this.#mayWork && (this.#waiting.length > 0 || this.#isChanged)
  }

  async #doAll(): Promise<void> {
    const { isDurable } = this.#keeper
    while (this.#hasWork) {
      for (let next = this.#waiting[0]; next !== undefined && this.#mayWork; next = this.#waiting[0]) {
        // After a pause, another worker may have the session before the lease's timer says so.
        if (isDurable && !this.ownership.share.isValid) return this.#keeper.lost(this)
        await this.#receive(next)
        if (isDurable) continue
        this.#safe = this.#received
        this.tell()
      }
      if (isDurable && this.isHere) await this.#save()
    }
  }

  async #receive(message: Waiting): Promise<void> {
    const { world, name } = this.#keeper
    const { number, data } = message
    try {
      const place = { name, session: this.id, number, opener: this.#link?.opener }
      await detached(() => receiveTraced(place, () => this.#keeper.receive(this, data)))
    } catch (error) {
      const text = 'the receive handler of a session threw; continuing with the next message'
      logUserError(world, 'error', text, error, { name, session: this.id, number })
      this.#failed = [...(this.#failed ?? []), number].slice(-maxInFlight.messages)
    }
    if (number - (this.#failed?.at(-1) ?? number) >= maxInFlight.messages) this.#failed = undefined
    this.#waiting.shift()
    this.#waitingCharacters -= message.characters
    this.#received = number
    this.#isChanged = this.#keeper.isDurable
  }

  async #save(): Promise<void> {
    this.#isChanged = false
    const record = this.record()
    const { sent, received } = record
    if (!(await this.#keeper.save(this, record))) return this.#keeper.lost(this)
    this.savedMs = this.#keeper.world.clock.monotonicMs()
    this.#safe = received
    this.tell()
    this.#release(sent)
  }
}

/** `undefined` for a value that `JSON.parse` could read, but that is too deep to be written. */
function jsonLength(data: unknown): number | undefined {
  try {
    return exactJson(data).length
  } catch {
    return undefined
  }
}
