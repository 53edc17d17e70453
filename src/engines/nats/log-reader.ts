import { crc32 } from 'node:zlib'
import { Backoff } from '../../core/base/backoff.ts'
import { AlthingError, asAlthingError } from '../../core/contracts/errors.ts'
import type { Timer, World } from '../../core/contracts/world.ts'
import { type AppliedMessage, LogMachine, type MachineObserver } from './log-machine.ts'
import { restoreMachine } from './machine-snapshot.ts'
import type { LogMessage, SharedLog, SnapshotManifest } from './shared-log.ts'

/** After this many attempts without the next message, it counts as lost. */
const maxGaps = 3

export interface LogReaderObserver extends MachineObserver {
  /** Called before a message is applied. */
  moving(message: LogMessage): void
  applied(message: LogMessage, content: AppliedMessage | undefined): void
  /** Called when a snapshot has replaced the replica's state. */
  replaced(): void
  /** Called whenever the subscription to the log is established. */
  following(): void
  /** Called at a permanent failure. Nothing more will be applied. */
  failed(error: AlthingError): void
}

/** Identifies the last applied message, so that it can be recognised after a break. */
interface LastApplied {
  readonly sequence: number
  readonly timeMs: number
  readonly checksum: number
}

/**
 * Reads the log, and applies its messages to this process's replica without a gap. If missing messages were purged,
 * it loads a snapshot. After each break it reads the last message again. If that has changed, the server has lost
 * acknowledged data, and the reader stops for good with `corrupt`.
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
  /** How often the next message was missing although a later one came. */
  #gaps = 0
  #lastError: AlthingError | undefined
  #isClosed = false
  /** The end of the log when it was first read. */
  #backlog: number | undefined
  #maxChunksRead = 0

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
    return this.#maxChunksRead + Math.min(this.sequence, this.#backlog ?? 0)
  }

  /** True while the subscription is believed to work. */
  get isFollowing(): boolean {
    return this.#isFollowing
  }

  /** Why the subscription is down, while it is. */
  get lastError(): AlthingError | undefined {
    return this.#lastError
  }

  start(): void {
    void this.#catchUp()
  }

  close(): void {
    this.#isClosed = true
    this.#unfollow()
    this.#timer?.cancel()
  }

  /** Fails the replica, because a new message got a `sequence` that it had passed: the log has lost messages. */
  wentBack(sequence: number): void {
    this.fail(
      corrupt(
        `the NATS stream has gone back to message ${sequence} after message ${this.sequence} was read: the server has lost acknowledged writes. Reopen the store to continue with the remaining data`,
        { sequence, applied: this.sequence },
      ),
    )
  }

  fail(error: AlthingError): void {
    if (this.#isClosed) return
    this.close()
    this.#observer.failed(error)
  }

  async #catchUp(): Promise<void> {
    try {
      const { identity, first, last } = await this.#log.state()
      if (this.#isClosed) return
      this.#checkIdentity(identity)
      this.#backlog ??= last
      if (first > this.sequence + 1) await this.#load(first)
      if (!this.#isClosed) this.#follow(first)
    } catch (error) {
      this.#retryLater(asAlthingError(error))
    }
  }

  #checkIdentity(identity: string): void {
    this.#identity ??= identity
    if (identity === this.#identity) return
    throw corrupt(
      `the NATS stream was deleted and recreated (it is now ${identity}, and was ${this.#identity}). Reopen the store to use the new stream`,
      { identity, before: this.#identity },
    )
  }

  /** Loads a snapshot, because the messages before `first` were purged. */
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
    const revisionBefore = this.machine.model.revision
    await restoreMachine(this.#world, this.machine, manifest, this.#chunksOf(manifest))
    this.#last = undefined
    this.#gaps = 0
    if (this.machine.model.revision < revisionBefore) this.wentBack(manifest.sequence)
    if (!this.#isClosed) this.#observer.replaced()
  }

  async *#chunksOf(manifest: SnapshotManifest): AsyncIterable<Uint8Array> {
    let count = 0
    for await (const chunk of this.#log.readSnapshot(manifest)) {
      this.#maxChunksRead = Math.max(this.#maxChunksRead, ++count)
      yield chunk
    }
  }

  /** Subscribes from the last applied message, to verify it, if the log still has it. */
  #follow(first: number): void {
    const last = this.#last
    const from = last !== undefined && first <= last.sequence ? last.sequence : this.sequence + 1
    let stopped = false
    const stop = this.#log.follow(from, {
      following: () => {
        if (stopped || this.#isClosed) return
        this.#lastError = undefined
        this.#isFollowing = true
        this.#observer.following()
      },
      message: (message) => {
        if (!stopped && !this.#isClosed) this.#receive(message)
      },
      ended: (error) => {
        if (stopped) return
        stopped = true
        this.#stop = undefined
        this.#isFollowing = false
        this.#retryLater(error)
      },
    })
    this.#stop = () => {
      stopped = true
      stop()
    }
  }

  #receive(message: LogMessage): void {
    const { sequence } = this
    if (message.sequence > sequence + 1) return this.#retryLater(this.#missing(sequence + 1))
    if (message.sequence === sequence + 1) this.#apply(message)
    else if (message.sequence === this.#last?.sequence) this.#compare(message, this.#last)
  }

  /** Returns the error for a missing message. It may be purged or lost in transit, so it is retried a few times. */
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

  #retryLater(error: AlthingError): void {
    if (this.#isClosed) return
    this.#unfollow()
    this.#lastError = error
    if (error.code === 'corrupt' || error.code === 'incompatible-peer') return this.fail(error)
    this.#timer?.cancel()
    this.#timer = this.#world.timers.after(this.#backoff.nextMs(), () => {
      if (!this.#isClosed) void this.#catchUp()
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
