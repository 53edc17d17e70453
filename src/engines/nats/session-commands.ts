import { Slots } from '../../core/admission/slots.ts'
import { AlthingError, errorFromJson, refusal } from '../../core/contracts/errors.ts'
import { decodeCommand, encodeCommand, encodeMutation } from '../../core/model/codec.ts'
import type { StoreMutation, StoreReply } from '../../core/model/types.ts'
import { CommandStamps } from '../../cluster/client/command-stamps.ts'
import type { Abandon, LogWriter } from './log-writer.ts'

export type ReplyCallback = (error: AlthingError | undefined, reply: StoreReply | undefined) => void

/** A command gets its real stamp when it is sent, once the session is open. */
const noStamp = { session: 0, sequence: 0, acknowledged: 0 }

/** A session keeps 4,096 replies, and refuses commands beyond them. */
const maxSent = 4_000
const maxWaiting = 20_000

/** A command in flight. */
interface Submission {
  data: Uint8Array
  readonly done: ReplyCallback
  abandon: Abandon
}

/**
 * Numbers this process's commands within a session of the store model, so that a duplicate in the log applies once. A
 * command's "stamp" is its session and that number. If the store has evicted the session, this opens a new one.
 */
export class SessionCommands {
  readonly #writer: LogWriter
  readonly #ownerKey: () => string
  #stamps: CommandStamps | undefined
  /** Commands that wait for a session, or for the reply to a late command: at most {@link maxSent}. */
  readonly #waiting = new Set<Submission>()
  readonly #slots = new Slots(maxSent)
  #isOpening = false

  /** `ownerKey` returns a random name for each new session. */
  constructor(writer: LogWriter, ownerKey: () => string) {
    this.#writer = writer
    this.#ownerKey = ownerKey
  }

  /** Submits a valid mutation. It is encoded now, so the caller may reuse its buffers. */
  submit(mutation: StoreMutation, done: ReplyCallback): Abandon {
    if (this.#slots.waiting >= maxWaiting) {
      done(refusal('overloaded', `${maxWaiting} writes are already waiting for NATS; retry later`), undefined)
      return () => 'none'
    }
    const data = encodeMutation(mutation, noStamp)
    const turn = this.#slots.enter()
    let hasSlot = turn === undefined
    let isOver = false
    const leave = (): void => {
      if (isOver) return
      if (hasSlot) this.#slots.leave()
      isOver = true
    }
    const end: ReplyCallback = (error, reply) => {
      leave()
      done(error, reply)
    }
    const submission: Submission = { data, done: end, abandon: () => 'none' }
    if (turn === undefined) this.#send(submission)
    else
      void turn.then(() => {
        hasSlot = true
        if (isOver) this.#slots.leave()
        else this.#send(submission)
      })
    return () => {
      leave()
      this.#waiting.delete(submission)
      return submission.abandon()
    }
  }

  /** Opens a session, if there is none. `done` is called once. */
  open(done: (error: AlthingError | undefined) => void): Abandon {
    const data = encodeCommand({ type: 'openSession', ownerKey: this.#ownerKey() })
    this.#isOpening = true
    return this.#writer.write({ kind: 'command', data }, (error, result) => {
      this.#isOpening = false
      const problem = error ?? this.#opened(result as StoreReply)
      const waiting = [...this.#waiting]
      this.#waiting.clear()
      for (const each of waiting)
        if (problem === undefined) this.#send(each)
        else each.done(problem, undefined)
      done(problem)
    })
  }

  /** Closes the session in the store. Returns `undefined` if there is none. */
  close(done: () => void): Abandon | undefined {
    return this.#stamps === undefined ? undefined : this.submit({ type: 'closeSession' }, done)
  }

  #opened(reply: StoreReply): AlthingError | undefined {
    if (!reply.ok) return errorFromJson(reply.error)
    if (reply.type === 'openSession') this.#stamps = new CommandStamps(reply.session)
    return undefined
  }

  #send(submission: Submission): void {
    const stamps = this.#stamps
    if (stamps === undefined || stamps.unacknowledged >= maxSent) return this.#hold(submission)
    const stamp = stamps.take()
    submission.data = encodeMutation(decodeCommand(submission.data) as StoreMutation, stamp)
    const item = { kind: 'command', data: submission.data } as const
    const abandon = this.#writer.write(item, (error, result, isRepeated) => {
      stamps.settle(stamp)
      const reply = result as StoreReply | undefined
      const isExpired = reply?.ok === false && reply.error.code === 'session-expired'
      if (isExpired && this.#stamps === stamps) this.#stamps = undefined
      this.#sendHeld()
      // The only transmission was refused, so the command can be sent again in another session.
      if (isExpired && !isRepeated) this.#send(submission)
      else submission.done(error, reply)
    })
    submission.abandon = () => {
      stamps.settle(stamp)
      this.#sendHeld()
      return abandon()
    }
  }

  #sendHeld(): void {
    for (const submission of this.#waiting) {
      if (this.#stamps === undefined) return this.#openOnce()
      if (this.#stamps.unacknowledged >= maxSent) return
      this.#waiting.delete(submission)
      this.#send(submission)
    }
  }

  #hold(submission: Submission): void {
    submission.abandon = () => 'none'
    this.#waiting.add(submission)
    if (this.#stamps === undefined) this.#openOnce()
  }

  #openOnce(): void {
    if (!this.#isOpening) this.open(() => undefined)
  }
}
