import { assert } from '../../core/base/assert.ts'
import { type CrashRule, FileContent, sectorBytes } from './file-content.ts'
import { FileNames } from './file-names.ts'
import type { SeededRandom } from './seeded-random.ts'
import type { SimulatedLoop } from './simulated-loop.ts'
import type { ScheduledEvent } from './virtual-time.ts'
import type { Simulation } from './simulation.ts'
import { diskError } from './disk-error.ts'

/** The kinds of disk operation, each with its own latency and faults. */
export type DiskOperation = 'read' | 'write' | 'sync' | 'names'

/** The fault settings of a simulated disk. They can be changed at any time. */
export interface DiskConditions {
  /** What happens to unsynced writes on power loss. Default: `'lost'`. */
  crashRule: CrashRule
  /** The probability that a write fails with EIO. Default: 0. */
  writeErrorRate: number
  /** The probability that an fsync fails with EIO. Default: 0. */
  syncErrorRate: number
  /** Makes creating or growing a file fail with ENOSPC. Default: false. */
  isFull: boolean
  /** The disk's capacity in bytes. Default: unlimited. */
  capacityBytes: number
  /** The factor by which all disk latencies are multiplied. Default: 1. */
  slowness: number
}

/** The location of permanent corruption in a file. */
export interface Damage {
  readonly path: string
  readonly byteOffset: number
}

/** The location of a flipped bit. */
export interface BitFlip extends Damage {
  readonly bit: number
}

/** The sectors overwritten by a misdirected write. */
export interface Misdirection extends Damage {
  readonly sectorCount: number
  readonly fromPath: string
  readonly fromOffset: number
}

interface PendingOperation {
  readonly loop: SimulatedLoop
  /** Applies a partial effect if the process ends before the operation does. */
  readonly interrupt: ((random: SeededRandom) => void) | undefined
  /** The event at which the operation completes. */
  end: ScheduledEvent | undefined
}

export interface Submission<T> {
  readonly operation: DiskOperation
  readonly byteCount: number
  readonly path: string
  /** Performs the operation once its latency has passed, even if the process is paused. */
  readonly effect: () => T
  /** Applies a partial effect if the process dies during the operation. Default: no effect. */
  readonly interrupt?: (random: SeededRandom) => void
}

/** Failures that a test has asked for with `failNext`. */
interface OrderedFailure {
  /** How many operations still succeed before the failures begin. */
  sparedCount: number
  leftCount: number
  readonly onFailure: () => void
}

const latenciesUs: Readonly<Record<DiskOperation, readonly [min: number, mean: number]>> = {
  read: [20, 40],
  write: [10, 20],
  sync: [80, 120],
  names: [10, 20],
}
const bytesPerUs = 500
/** An operation in flight ends within this time once the disk is healed. */
const healedUs = 1_000

/** A simulated machine's disk. It survives process restarts, but can lose unsynced writes on power loss. */
export class SimulatedDisk {
  readonly name: string
  readonly names = new FileNames()
  /** The disk's fault settings, which you can change at any time. */
  readonly conditions: DiskConditions = {
    crashRule: 'lost',
    writeErrorRate: 0,
    syncErrorRate: 0,
    isFull: false,
    capacityBytes: Number.POSITIVE_INFINITY,
    slowness: 1,
  }
  readonly #simulation: Simulation
  readonly #random: SeededRandom
  readonly #pending = new Set<PendingOperation>()
  readonly #locks = new Map<string, string>()
  readonly #failNext = new Map<DiskOperation, OrderedFailure>()
  #syncStarted: ((latencyUs: number) => void) | undefined

  /** Creates an empty disk. */
  constructor(simulation: Simulation, name: string) {
    this.name = name
    this.#simulation = simulation
    this.#random = simulation.random(`disk/${name}`)
  }

  /** Whether any changes are not yet synced. */
  get hasUnsynced(): boolean {
    return this.names.hasUnsynced || this.names.files().some(([, file]) => file.hasUnsynced)
  }

  /** The used space, in bytes. */
  get usedBytes(): number {
    return this.names.files().reduce((sum, [, file]) => sum + file.size, 0)
  }

  /** The free space in bytes, or `undefined` if the capacity is unlimited. */
  get freeBytes(): number | undefined {
    const { isFull, capacityBytes } = this.conditions
    if (isFull) return 0
    return Number.isFinite(capacityBytes) ? Math.max(0, capacityBytes - this.usedBytes) : undefined
  }

  /** Runs a disk operation after its simulated latency. Rejects if `effect` throws, or a fault is injected. */
  submit<T>(loop: SimulatedLoop, submission: Submission<T>): Promise<T> {
    if (loop.isEnded) return new Promise(() => {})
    const pending: PendingOperation = { loop, interrupt: submission.interrupt, end: undefined }
    this.#pending.add(pending)
    loop.ref()
    const latencyUs = this.#latencyUs(submission)
    if (submission.operation === 'sync') this.#announceSync(latencyUs)
    return new Promise((resolve, reject) => {
      pending.end = this.#simulation.schedule(latencyUs, () => {
        if (!this.#pending.delete(pending)) return
        const settle = this.#outcome(submission.effect, resolve, reject)
        loop.dispatch(submission.operation, pending, submission.path, () => {
          loop.unref()
          settle()
        })
      })
    })
  }

  /** Interrupts the pending operations of an event loop that has ended. */
  abandon(loop: SimulatedLoop): void {
    for (const operation of [...this.#pending]) {
      if (operation.loop !== loop) continue
      this.#pending.delete(operation)
      operation.interrupt?.(this.#random)
    }
  }

  /** Decides whether an operation fails, from the error rates and any pending {@link SimulatedDisk.failNext}. */
  drawFailure(operation: 'read' | 'write' | 'sync'): boolean {
    const ordered = this.#orderedFailure(operation)
    const { writeErrorRate, syncErrorRate } = this.conditions
    const rate = { read: 0, write: writeErrorRate, sync: syncErrorRate }[operation]
    const isFailing = ordered !== undefined || this.#random.chance(rate)
    if (ordered !== undefined) {
      ordered.leftCount--
      if (ordered.leftCount === 0) this.#failNext.delete(operation)
      ordered.onFailure()
    }
    if (isFailing) this.#simulation.record('disk-error', this.name, operation)
    return isFailing
  }

  /**
   * Lets `spared` operations of this kind succeed, then fails the next `count` with EIO, calling `onFailure`
   * for each.
   */
  failNext(
    operation: 'read' | 'write' | 'sync',
    count = 1,
    onFailure: () => void = () => {},
    spared = 0,
  ): void {
    this.#failNext.set(operation, { sparedCount: spared, leftCount: count, onFailure })
  }

  /**
   * Calls `handler` with the latency of the next fsync when it begins, so that a test can crash during it.
   * `undefined` removes the handler.
   */
  onNextSync(handler: ((latencyUs: number) => void) | undefined): void {
    this.#syncStarted = handler
  }

  /** Whether the disk has room for `growth` more bytes. */
  hasRoom(growth: number): boolean {
    const { isFull, capacityBytes } = this.conditions
    if (isFull) return false
    return capacityBytes === Number.POSITIVE_INFINITY || this.usedBytes + growth <= capacityBytes
  }

  /** Randomly chooses how much of an interrupted or failed write is still written. */
  drawPart(byteCount: number): number {
    return this.#random.integer(0, byteCount)
  }

  get random(): SeededRandom {
    return this.#random
  }

  /** Simulates a power loss. Returns the number of unsynced sectors and directory changes that were lost. */
  losePower(): { readonly sectors: number; readonly names: number } {
    const rule = this.conditions.crashRule
    // Names go first, since a removed or replaced file may come back, and its unsynced content is then lost too.
    const names = this.names.losePower(rule, this.#random)
    let sectors = 0
    for (const [, file] of this.names.files()) sectors += file.losePower(rule, this.#random)
    this.#simulation.record('power-loss', this.name, `${rule}: lost ${sectors} sectors, ${names} names`)
    return { sectors, names }
  }

  /** Locks a folder and returns `undefined`, or returns the current holder if it is already locked. */
  takeLock(folder: string, holder: string): string | undefined {
    const present = this.#locks.get(folder)
    if (present === undefined) this.#locks.set(folder, holder)
    return present
  }

  /** Releases a folder's lock. */
  freeLock(folder: string): void {
    this.#locks.delete(folder)
  }

  /** Damages one bit of a file, permanently. */
  flipBit(path: string, byteOffset: number, bit: number): BitFlip {
    const file = this.names.get(path)
    assert(file instanceof FileContent && byteOffset < file.size && bit >= 0 && bit < 8, 'no such bit', {
      path,
      byteOffset,
      bit,
    })
    file.flipBit(byteOffset, bit)
    this.#simulation.record('bit-flip', this.name, `${path} byte ${byteOffset} bit ${bit}`)
    return { path, byteOffset, bit }
  }

  /** Flips a random bit in an eligible file. Returns `undefined` if all such files are empty. */
  flipRandomBit(isEligible: (path: string) => boolean = () => true): BitFlip | undefined {
    const files = this.names.files().filter(([path, file]) => file.size > 0 && isEligible(path))
    if (files.length === 0) return undefined
    const [path, file] = this.#random.pick(files)
    return this.flipBit(path, this.#random.integer(0, file.size - 1), this.#random.integer(0, 7))
  }

  /**
   * Simulates a misdirected write, by copying random sectors over others in eligible files. Returns
   * `undefined` if there is nothing to overwrite.
   */
  misdirectRandomSectors(isEligible: (path: string) => boolean = () => true): Misdirection | undefined {
    const files = this.names.files().filter(([path, file]) => file.size >= sectorBytes && isEligible(path))
    if (files.length === 0) return undefined
    const [fromPath, from] = this.#random.pick(files)
    const [path, to] = this.#random.pick(files)
    const sectorOf = (file: FileContent): number =>
      this.#random.integer(0, Math.floor(file.size / sectorBytes) - 1) * sectorBytes
    const fromOffset = sectorOf(from)
    const byteOffset = sectorOf(to)
    const sectorCount = this.#random.integer(1, 8)
    if (!to.overwriteFrom(byteOffset, from, fromOffset, sectorCount)) return undefined
    this.#simulation.record('misdirected', this.name, `${fromPath} ${fromOffset} to ${path} ${byteOffset}`)
    return { path, byteOffset, sectorCount, fromPath, fromOffset }
  }

  /** Erases all data, as if the disk were replaced. */
  wipe(): void {
    this.names.clear()
    this.#simulation.record('wipe', this.name, '')
  }

  /** Ends all disk faults. Existing corruption remains. */
  heal(): void {
    Object.assign(this.conditions, { writeErrorRate: 0, syncErrorRate: 0, isFull: false, slowness: 1 })
    this.conditions.capacityBytes = Number.POSITIVE_INFINITY
    this.#failNext.clear()
    this.#syncStarted = undefined
    for (const operation of this.#pending) this.#hurry(operation)
  }

  /** Shortens an operation that was submitted while the disk was slow. */
  #hurry(operation: PendingOperation): void {
    const { end } = operation
    const action = end?.action
    if (end === undefined || action === undefined || end.atUs <= this.#simulation.nowUs + healedUs) return
    end.action = undefined
    operation.end = this.#simulation.schedule(healedUs, action)
  }

  #orderedFailure(operation: DiskOperation): OrderedFailure | undefined {
    const ordered = this.#failNext.get(operation)
    if (ordered === undefined || ordered.sparedCount === 0) return ordered
    ordered.sparedCount--
    return undefined
  }

  #latencyUs(submission: { readonly operation: DiskOperation; readonly byteCount: number }): number {
    const [min, mean] = latenciesUs[submission.operation]
    const transferUs = submission.byteCount / bytesPerUs
    return Math.ceil((min + this.#random.exponential(mean) + transferUs) * this.conditions.slowness)
  }

  #announceSync(latencyUs: number): void {
    const handler = this.#syncStarted
    this.#syncStarted = undefined
    handler?.(latencyUs)
  }

  /** Runs `effect` now. Returns a function that settles the promise with its result later. */
  #outcome<T>(effect: () => T, resolve: (value: T) => void, reject: (reason: unknown) => void): () => void {
    try {
      const value = effect()
      return () => resolve(value)
    } catch (error) {
      return () => reject(error)
    }
  }

  /** Creates the error for a failed disk operation. */
  failure(code: 'EIO' | 'ENOSPC', operation: string, path: string): Error {
    return diskError(code, operation, `${this.name}:${path}`)
  }
}
