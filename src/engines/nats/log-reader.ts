import { crc32 } from 'node:zlib'
import { Backoff } from '../../core/base/backoff.ts'
import { AlthingError, asAlthingError } from '../../core/contracts/errors.ts'
import type { Timer, World } from '../../core/contracts/world.ts'
import { type AppliedMessage, LogMachine, type MachineObserver } from './log-machine.ts'
import { restoreMachine } from './machine-snapshot.ts'
import type { LogMessage, SharedLog, SnapshotManifest } from './shared-log.ts'

/** After so many readings without the next message, it counts as lost. */
const maxGaps = 3

export interface LogReaderObserver extends MachineObserver {
  /** A message is about to be applied: the log moves. */
  moving(message: LogMessage): void
  applied(message: LogMessage, content: AppliedMessage | undefined): void
  /** The copy was replaced by the state of a snapshot. */
  replaced(): void
  /** The log is being followed, for the first time or again. */
  following(): void
  /** For good: nothing more will be applied. */
  failed(error: AlthingError): void
}

/** The message that was applied last, to know it again. */
interface LastApplied {
  readonly sequence: number
  readonly timeMs: number
  readonly checksum: number
}

/**
 * Reads the log and applies its messages to this process's copy, without a gap. After each break it reads the last message again. If that has changed, the server has lost acknowledged data, and
 * the reader stops for good with `corrupt`.
 *
 *     log ──▶ follow ──▶ is it the next message? ──▶ machine
 *      ▲                        │ no
 *      └── follow again; from a snapshot where the missing messages were purged
 */
export class LogReader {
  readonly machine: LogMachine
  readonly #world: World
  readonly #log: SharedLog
  readonly #observer: LogReaderObserver
  readonly #backoff: Backoff
  #identity: string | undefined
  #last: LastApplied | undefined
  #stop: (() => void) | undefined
  #timer: Timer | undefined
  #isFollowing = false
  /** How often the message after the last did not come, though a later one did. */
  #gaps = 0
  #lastError: AlthingError | undefined
  #isOver = false
  /** The end of the log when it was first read. */
  #backlog: number | undefined
  #mostChunks = 0

  constructor(world: World, log: SharedLog, observer: LogReaderObserver) {
    this.#world = world
    this.#log = log
    this.#observer = observer
    this.#backoff = new Backoff(world.random, { minMs: 50, maxMs: 1_000 })
    this.machine = new LogMachine(observer)
  }

  get sequence(): number {
    return this.machine.position.sequence
  }

  /** Grows while the first state is loaded. Newer messages and repeated attempts do not count, so it stops. */
  get loadProgress(): number {
    return this.#mostChunks + Math.min(this.sequence, this.#backlog ?? 0)
  }

  /** What is written reaches this copy now, as far as is known. */
  get isFollowing(): boolean {
    return this.#isFollowing
  }

  /** Why the log is not being followed, while it is not. */
  get lastError(): AlthingError | undefined {
    return this.#lastError
  }

  start(): void {
    void this.#catchUp()
  }

  close(): void {
    this.#isOver = true
    this.#unfollow()
    this.#timer?.cancel()
  }

  /**
   * A new message got the place `sequence`, which this copy had already passed. So the log has lost acknowledged messages, and this copy differs from what the others will see.
   */
  wentBack(sequence: number): void {
    this.fail(
      corrupt(
        `the NATS stream has gone back to message ${sequence} after message ${this.sequence} was read: the server has lost acknowledged writes. Reopen the store to continue with the remaining data`,
        { sequence, applied: this.sequence },
      ),
    )
  }

  fail(error: AlthingError): void {
    if (this.#isOver) return
    this.close()
    this.#observer.failed(error)
  }

  async #catchUp(): Promise<void> {
    try {
      const { identity, first, last } = await this.#log.state()
      if (this.#isOver) return
      this.#recognise(identity)
      this.#backlog ??= last
      if (first > this.sequence + 1) await this.#load(first)
      if (!this.#isOver) this.#follow(first)
    } catch (error) {
      this.#again(asAlthingError(error))
    }
  }

  #recognise(identity: string): void {
    this.#identity ??= identity
    if (identity === this.#identity) return
    throw corrupt(
      `the NATS stream was deleted and recreated (it is now ${identity}, and was ${this.#identity}). Reopen the store to use the new stream`,
      { identity, before: this.#identity },
    )
  }

  /** The messages up to `first` were purged: a snapshot holds what they said. */
  async #load(first: number): Promise<void> {
    const manifests = await this.#log.snapshots()
    const manifest = manifests.find(({ sequence }) => sequence > this.sequence && sequence + 1 >= first)
    if (manifest === undefined) {
      throw new AlthingError(
        'unavailable',
        `the NATS stream begins at message ${first}, and no snapshot covers the earlier messages, so the store's state cannot be rebuilt`,
        { details: { first } },
      )
    }
    await this.#restore(manifest)
  }

  async #restore(manifest: SnapshotManifest): Promise<void> {
    const revisionBefore = this.machine.model.revision
    await restoreMachine(this.#world, this.machine, manifest, this.#chunksOf(manifest))
    this.#last = undefined
    this.#gaps = 0
    if (this.machine.model.revision < revisionBefore) this.wentBack(manifest.sequence)
    if (!this.#isOver) this.#observer.replaced()
  }

  async *#chunksOf(manifest: SnapshotManifest): AsyncIterable<Uint8Array> {
    let count = 0
    for await (const chunk of this.#log.readSnapshot(manifest)) {
      this.#mostChunks = Math.max(this.#mostChunks, ++count)
      yield chunk
    }
  }

  /** From the last message that was applied, which is to be what it was, where the log has it still. */
  #follow(first: number): void {
    const last = this.#last
    const from = last !== undefined && first <= last.sequence ? last.sequence : this.sequence + 1
    let stopped = false
    const stop = this.#log.follow(from, {
      following: () => {
        if (stopped || this.#isOver) return
        this.#lastError = undefined
        this.#isFollowing = true
        this.#observer.following()
      },
      message: (message) => {
        if (!stopped && !this.#isOver) this.#take(message)
      },
      ended: (error) => {
        if (stopped) return
        stopped = true
        this.#stop = undefined
        this.#isFollowing = false
        this.#again(error)
      },
    })
    this.#stop = () => {
      stopped = true
      stop()
    }
  }

  #take(message: LogMessage): void {
    const { sequence } = this
    if (message.sequence > sequence + 1) {
      this.#again(this.#missing(sequence + 1))
      return
    }
    if (message.sequence === sequence + 1) this.#apply(message)
    else if (message.sequence === this.#last?.sequence) this.#compare(message, this.#last)
  }

  /** It was purged (then a snapshot has what it said), was lost on the way (then it comes the next time), or the log has lost it. */
  #missing(sequence: number): AlthingError {
    this.#gaps++
    if (this.#gaps <= maxGaps)
      return new AlthingError('unavailable', `message ${sequence} of the NATS stream was not delivered`)
    return corrupt(`the NATS stream has lost message ${sequence}, so later messages cannot be applied`, {
      sequence,
    })
  }

  #compare(message: LogMessage, last: LastApplied): void {
    if (message.timeMs === last.timeMs && crc32(message.data) === last.checksum) return
    this.fail(
      corrupt(
        `message ${last.sequence} of the NATS stream has changed since it was read: the server has lost acknowledged writes. Reopen the store to continue with the remaining data`,
        { sequence: last.sequence },
      ),
    )
  }

  #apply(message: LogMessage): void {
    this.#backoff.reset()
    this.#gaps = 0
    const { sequence, timeMs, data } = message
    this.#observer.moving(message)
    let content: AppliedMessage | undefined
    try {
      content = this.machine.apply(message)
    } catch (error) {
      this.fail(asAlthingError(error))
      return
    }
    this.#last = { sequence, timeMs, checksum: crc32(data) }
    this.#observer.applied(message, content)
  }

  #again(error: AlthingError): void {
    if (this.#isOver) return
    this.#unfollow()
    this.#lastError = error
    if (error.code === 'corrupt' || error.code === 'incompatible-peer') {
      this.fail(error)
      return
    }
    this.#timer?.cancel()
    this.#timer = this.#world.timers.after(this.#backoff.nextMs(), () => {
      if (!this.#isOver) void this.#catchUp()
    })
  }

  #unfollow(): void {
    this.#isFollowing = false
    this.#stop?.()
    this.#stop = undefined
  }
}

function corrupt(message: string, details: Readonly<Record<string, unknown>>): AlthingError {
  return new AlthingError('corrupt', message, { details })
}
