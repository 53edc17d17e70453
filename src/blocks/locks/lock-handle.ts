import type { Duration } from '../../core/base/duration.ts'
import type { Timer, World } from '../../core/contracts/world.ts'
import type { ExclusiveHold } from '../../core/block/exclusive-hold.ts'
import type { FenceStamp } from '../../core/block/fencing.ts'
import { announceLater } from './announcement.ts'
import { type LockEntry } from './lock-entry.ts'
import type { Lock, LockMode } from './lock-types.ts'
import { leaseTtlMs } from '../../core/block/names.ts'
import { RightHandle } from '../../core/block/right.ts'

export interface SharedHoldParts {
  readonly hold: ExclusiveHold
  readonly mode: LockMode
  readonly entry: LockEntry
}

/** One held lock, and a count of the handles that share it through re-entry. The last handle releases it. */
export class SharedHold {
  readonly hold: ExclusiveHold
  readonly mode: LockMode
  entry: LockEntry
  readonly #onEnd: () => void
  readonly #announcement: Timer | undefined
  #handles = 0

  constructor(world: World, { hold, mode, entry }: SharedHoldParts, onEnd: () => void) {
    this.hold = hold
    this.mode = mode
    this.entry = entry
    this.#onEnd = onEnd
    this.#announcement = announceLater(world, hold, () => this.entry)
  }

  /** This is also false once the last handle has released the lock. */
  get isHeld(): boolean {
    return this.hold.isHeld
  }

  retain(): void {
    this.#handles += 1
  }

  letGo(): void {
    this.#handles -= 1
    if (this.#handles > 0) return
    this.#announcement?.cancel()
    this.#onEnd()
  }

  /** Releases the lock if no handle is left. It may be called again after a failure. */
  async releaseIfUnused(): Promise<void> {
    if (this.#handles === 0) await this.hold.release()
  }
}

/** The handle that `locks.acquire` returns. See {@link Lock} for its members. */
export class LockHandle extends RightHandle implements Lock {
  readonly name: string
  readonly #shared: SharedHold

  constructor(name: string, shared: SharedHold) {
    super(shared.hold)
    this.name = name
    this.#shared = shared
    shared.retain()
  }

  get mode(): LockMode {
    return this.#shared.mode
  }

  get stamp(): FenceStamp {
    return this.mode === 'read' ? { token: this.token, kind: 'shared' } : { token: this.token }
  }

  async extend(ttl: Duration): Promise<void> {
    this.assertNotGivenUp()
    const entry = { ...this.#shared.entry, ttlMs: leaseTtlMs('ttl', ttl) }
    await this.#shared.hold.moveToLease(entry.ttlMs, () => JSON.stringify(entry))
    this.#shared.entry = entry
  }

  async release(): Promise<void> {
    if (this.giveUp()) this.#shared.letGo()
    await this.#shared.releaseIfUnused()
  }

  close(): Promise<void> {
    return this.release()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.release()
  }
}
