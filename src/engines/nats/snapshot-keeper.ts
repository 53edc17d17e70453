import { withDefaults } from '../../core/base/with-defaults.ts'
import { randomId } from '../../core/block/names.ts'
import { asAlthingError } from '../../core/contracts/errors.ts'
import type { World } from '../../core/contracts/world.ts'
import type { LogMachine } from './log-machine.ts'
import { freezeMachine, snapshotFormat } from './machine-snapshot.ts'
import type { SharedLog } from './shared-log.ts'

export interface SnapshotBounds {
  /** Takes a snapshot and purges the log after this many messages. Default: 10,000. */
  readonly snapshotMessages: number
  /** Takes a snapshot and purges the log after this many bytes of messages. Default: 64 MiB. */
  readonly snapshotBytes: number
}

const snapshotBounds: SnapshotBounds = { snapshotMessages: 10_000, snapshotBytes: 64 * 1024 * 1024 }

/** This many messages stay after a snapshot, so that a replica that is slightly behind needs none. */
const keptMessages = 1_000

export interface SnapshotKeeperOptions {
  readonly world: World
  readonly log: SharedLog
  readonly machine: LogMachine
  readonly bounds: Partial<SnapshotBounds>
  /** Announces a snapshot to all other processes, through the log. */
  announce(sequence: number): void
}

/**
 * Keeps the log short: saves a snapshot, then purges the messages that it covers. The process whose message crosses
 * the limit does this. If it dies, another does so a quarter of the limit later. Concurrent saves are harmless.
 */
export class SnapshotKeeper {
  readonly #options: SnapshotKeeperOptions
  readonly #bounds: SnapshotBounds
  #running: Promise<boolean> | undefined
  #isClosed = false

  constructor(options: SnapshotKeeperOptions) {
    this.#options = options
    this.#bounds = withDefaults(snapshotBounds, options.bounds ?? {})
  }

  /** Call this after each message. `isOwn` is true if this process wrote it. */
  applied(isOwn: boolean, messageBytes: number): void {
    if (!isOwn || this.#running !== undefined || this.#isClosed) return
    const { sequence, snapshotSequence, bytesSinceSnapshot } = this.#options.machine.position
    const { snapshotMessages, snapshotBytes } = this.#bounds
    const messages = sequence - snapshotSequence
    const isDue =
      crosses(messages - 1, messages, snapshotMessages) ||
      crosses(bytesSinceSnapshot - messageBytes, bytesSinceSnapshot, snapshotBytes)
    if (isDue) void this.#run(keptMessages)
  }

  /** Frees space in a full log. Resolves with whether messages were removed. */
  makeRoom(): Promise<boolean> {
    return this.#run(0)
  }

  close(): void {
    this.#isClosed = true
  }

  #run(keptCount: number): Promise<boolean> {
    if (this.#running !== undefined && keptCount > 0) return this.#running
    const before = this.#running ?? Promise.resolve(false)
    const running: Promise<boolean> = before
      .then(() => this.#save(keptCount))
      .catch((error: unknown) => {
        const { code, message } = asAlthingError(error)
        this.#options.world.logger.log(
          'warn',
          'could not save a snapshot of the store to NATS; the stream keeps its messages until a snapshot succeeds',
          { code, message },
        )
        return false
      })
      .finally(() => {
        if (this.#running === running) this.#running = undefined
      })
    this.#running = running
    return running
  }

  async #save(keptCount: number): Promise<boolean> {
    if (this.#isClosed) return false
    const { world, log, machine, announce } = this.#options
    const { first } = await log.state()
    const newest = (await log.snapshots())[0]?.sequence ?? 0
    let { sequence } = machine.position
    if (sequence > newest) {
      const { position, state, chunks } = freezeMachine(machine)
      sequence = position.sequence
      const id = randomId(world)
      const { hash, sessionsHash } = state
      const isNewest = await log.saveSnapshot(
        { format: snapshotFormat, id, sequence, hash, sessionsHash },
        chunks,
      )
      if (!isNewest || this.#isClosed) return false
      announce(sequence)
    } else sequence = newest
    const upTo = sequence - keptCount
    if (upTo < first) return false
    await log.purge(upTo)
    return true
  }
}

/** Whether the step from `before` to `after` crosses the bound, or any further quarter of it. */
function crosses(before: number, after: number, bound: number): boolean {
  if (after < bound) return false
  const quarter = bound / 4
  return before < bound || Math.floor((before - bound) / quarter) < Math.floor((after - bound) / quarter)
}
