import { isAlthingError } from '../../core/contracts/errors.ts'
import type { Timer, World } from '../../core/contracts/world.ts'
import type { StateHash } from '../../core/model/types.ts'
import type { StoreHost } from '../store/store-host.ts'

/** The hash of a replica's state at one log index. */
export interface ReplicaHash extends StateHash {
  readonly index: number
  /**
   * The hash recomputed from every key and lease, absent while that runs. `hash` is updated incrementally, so only
   * this one reveals a value damaged in memory. A store on disk would take too long, and reports its last scrub
   * instead.
   */
  readonly recomputed?: string
}

/** The most checkpoints to remember, which is more than are ever checked at once. */
const maxCheckpoints = 16
/** The pause between two steps of hashing, which leaves the event loop free at least half the time. */
const pauseMs = 2

// A scrub rereads all keys on disk: about 6,000 a second, or ten million in half an hour. Under load, it pauses
// `msPerWrite` for each write per second, up to `busyPauseMs`. After the load, pauses shrink by `decay`.
const scrub = { keysPerStep: 128, pauseMs: 20, busyPauseMs: 400, msPerWrite: 10, decay: 0.9 } as const

/**
 * Remembers a replica's state hash at its last checkpoints: log entries at which all replicas hash their state, so
 * that they can be compared.
 */
export class CheckpointLog {
  readonly #world: World
  readonly #hashes = new Map<number, ReplicaHash>()
  #timer: Timer | undefined
  #isScrubbing = false
  /** The hash that the last scrub computed, if it differed from the expected one. */
  #wrongHash: string | undefined
  #isClosed = false

  constructor(world: World, host: StoreHost) {
    this.#world = world
    host.onCheckpoint((index, { revision, hash, sessionsHash }) => {
      const replicaHash = { index, revision, hash, sessionsHash }
      if (host.isOnDisk) {
        this.#remember({ ...replicaHash, recomputed: this.#wrongHash ?? hash })
        this.#scrub(host, hash)
        return
      }
      this.#remember(replicaHash)
      this.#hashInSteps(
        host.model.recomputeStateHash(),
        () => pauseMs,
        (recomputed) => {
          if (recomputed !== undefined && this.#hashes.has(index))
            this.#hashes.set(index, { ...replicaHash, recomputed })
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
    const [oldest = hash.index] = this.#hashes.keys()
    if (this.#hashes.size > maxCheckpoints) this.#hashes.delete(oldest)
  }

  /** Reads every key from disk, to find damage in keys that nobody requests. */
  #scrub(host: StoreHost, hash: string): void {
    if (this.#isScrubbing) return
    this.#isScrubbing = true
    let { revision } = host.model
    let delayMs: number = scrub.pauseMs
    const nextDelayMs = (): number => {
      const writesPerSecond = (1_000 * (host.model.revision - revision)) / delayMs
      const loadedMs = Math.min(scrub.busyPauseMs, scrub.msPerWrite * writesPerSecond)
      // Writes come in bursts, so one pause without any does not mean that the load has ended.
      delayMs = Math.max(scrub.pauseMs, scrub.decay * delayMs, loadedMs)
      revision = host.model.revision
      return delayMs
    }
    this.#hashInSteps(host.model.recomputeStateHash(scrub.keysPerStep), nextDelayMs, (recomputed) => {
      this.#isScrubbing = false
      if (recomputed !== undefined) this.#wrongHash = recomputed === hash ? undefined : recomputed
    })
  }

  /** Runs the hashing in steps. The first runs at once, while the state is still the checkpoint's. */
  #hashInSteps(
    steps: Iterator<void, StateHash, undefined>,
    delayMs: () => number,
    done: (hash?: string) => void,
  ): void {
    let step: IteratorResult<void, StateHash>
    try {
      step = steps.next()
    } catch (error) {
      // The keys on disk were replaced, or are damaged, which has already stopped the replica.
      if (!isAlthingError(error)) throw error
      return done()
    }
    if (step.done === true) done(step.value.hash)
    else if (!this.#isClosed)
      this.#timer = this.#world.timers.after(delayMs(), () => this.#hashInSteps(steps, delayMs, done))
  }
}
