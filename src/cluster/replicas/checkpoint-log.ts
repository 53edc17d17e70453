import { isAlthingError } from '../../core/contracts/errors.ts'
import type { Timer, World } from '../../core/contracts/world.ts'
import type { StateHash } from '../../core/model/types.ts'
import type { StoreHost } from '../store/store-host.ts'

/** What a copy was at one place of the log. */
export interface ReplicaHash extends StateHash {
  readonly index: number
  /**
   * The same hash computed anew from every key and lease of that moment; absent while that is under way. The other one is kept up to date with each change, so a value that was
   * damaged in memory shows only here. A store on disk takes too long to wait for, so it answers by its last scrub.
   */
  readonly recomputed?: string
}

/** Checkpoints remembered: more are not asked for at a time. */
const maxCheckpoints = 16
/** Between two steps of a computation, so that the loop is free for other work half of the time at least. */
const pauseMs = 2

/** A scrub reads about 6,000 keys a second from disk, so ten million take half an hour. Under load it pauses 10 ms for each write a second, up to a bound. */
const scrub = { keysPerStep: 128, pauseMs: 20, busyPauseMs: 400 } as const

/** Remembers the hashes of one group's copy at the last checkpoints of its log. */
export class CheckpointLog {
  readonly #world: World
  readonly #hashes = new Map<number, ReplicaHash>()
  #timer: Timer | undefined
  #isScrubbing = false
  /** What a scrub has found in place of the hash. */
  #wrongHash: string | undefined
  #isClosed = false

  constructor(world: World, host: StoreHost) {
    this.#world = world
    host.onCheckpoint((index, { revision, hash, sessionsHash }) => {
      const known = { index, revision, hash, sessionsHash }
      if (host.isOnDisk) {
        this.#remember({ ...known, recomputed: this.#wrongHash ?? hash })
        this.#scrub(host, hash)
        return
      }
      this.#remember(known)
      this.#run(
        host.model.recomputeStateHash(),
        () => pauseMs,
        (recomputed) => {
          if (recomputed !== undefined && this.#hashes.has(index))
            this.#hashes.set(index, { ...known, recomputed })
        },
      )
    })
  }

  at(index: number): ReplicaHash | undefined {
    return this.#hashes.get(index)
  }

  close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
  }

  #remember(hash: ReplicaHash): void {
    this.#hashes.set(hash.index, hash)
    for (const index of this.#hashes.keys()) {
      if (this.#hashes.size <= maxCheckpoints) return
      this.#hashes.delete(index)
    }
  }

  /** Reads every key, so that damage is found in those that nobody asks for. */
  #scrub(host: StoreHost, hash: string): void {
    if (this.#isScrubbing) return
    this.#isScrubbing = true
    let { revision } = host.model
    let restMs: number = scrub.pauseMs
    const nextRestMs = (): number => {
      const writesPerSecond = (1_000 * (host.model.revision - revision)) / restMs
      // Writes come in bursts, so one pause without any does not mean that the load has ended.
      restMs = Math.max(scrub.pauseMs, 0.9 * restMs, Math.min(scrub.busyPauseMs, 10 * writesPerSecond))
      revision = host.model.revision
      return restMs
    }
    this.#run(host.model.recomputeStateHash(scrub.keysPerStep), nextRestMs, (recomputed) => {
      this.#isScrubbing = false
      if (recomputed !== undefined) this.#wrongHash = recomputed === hash ? undefined : recomputed
    })
  }

  /** The first step is made at once, while the state is still that of the checkpoint. */
  #run(
    steps: Iterator<void, StateHash, undefined>,
    restMs: () => number,
    done: (hash?: string) => void,
  ): void {
    let step: IteratorResult<void, StateHash>
    try {
      step = steps.next()
    } catch (error) {
      // The keys on disk were replaced, or they are damaged, which has stopped the copy.
      if (!isAlthingError(error)) throw error
      return done()
    }
    if (step.done === true) done(step.value.hash)
    else if (!this.#isClosed)
      this.#timer = this.#world.timers.after(restMs(), () => this.#run(steps, restMs, done))
  }
}
