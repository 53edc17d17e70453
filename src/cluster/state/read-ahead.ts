import type { ByteString } from '../../core/base/bytes.ts'
import { TransientMap } from '../../core/base/transient.ts'
import { isAlthingError } from '../../core/contracts/errors.ts'
import type { Timers } from '../../core/contracts/world.ts'
import type { StoreCommand } from '../../core/model/types.ts'
import type { CommittedCommand } from '../replication/group-model.ts'

export interface ReadAheadOptions {
  readonly timers: Pick<Timers, 'immediate'>
  /** Loads these keys into the cache. Returns `undefined` if there is nothing to wait for. */
  prefetch(keys: readonly ByteString[]): Promise<void> | undefined
  /** Throws if the entry is not a valid command. */
  decode(entry: CommittedCommand): StoreCommand
}

/** The most keys to read at once. More would be evicted from the cache before they are used. */
const maxKeys = 1_024

/**
 * Reads transactions' keys from disk before they are applied, so that the event loop does not wait for the disk. A
 * leader does so while its log syncs.
 */
export class ReadAhead {
  readonly #options: ReadAheadOptions
  readonly #proposed: StoreCommand[] = []
  /** The reads in flight, each with the proposed commands that it is for. */
  readonly #reading = new TransientMap<Promise<void>, ReadonlySet<unknown>>()

  constructor(options: ReadAheadOptions) {
    this.#options = options
  }

  /** Call it after proposing, so that the log write starts first. */
  proposed(command: StoreCommand): void {
    this.#proposed.push(command)
    if (this.#proposed.length === 1) this.#options.timers.immediate(() => this.#readProposed())
  }

  /** Prefetches for committed entries. `hints` has the commands proposed here, and gets the others once decoded. */
  committed(entries: readonly CommittedCommand[], hints: unknown[]): Promise<unknown> | undefined {
    const reads: Promise<void>[] = []
    for (const [read, commands] of this.#reading.entries())
      if (hints.some((hint) => commands.has(hint))) reads.push(read)
    const decoded: StoreCommand[] = []
    try {
      for (const [i, entry] of entries.entries()) {
        if (hints[i] !== undefined) continue
        decoded.push(this.#options.decode(entry))
        hints[i] = decoded.at(-1)
      }
    } catch (error) {
      // The error is reported when the entry is applied, at its place in the log.
      if (!isAlthingError(error)) throw error
    }
    const read = this.#read(decoded)
    if (read !== undefined) reads.push(read)
    return reads.length > 1 ? Promise.all(reads) : reads[0]
  }

  #readProposed(): void {
    const commands = this.#proposed.splice(0)
    const read = this.#read(commands)
    if (read === undefined) return
    this.#reading.set(read, new Set(commands))
    void read.then(() => this.#reading.delete(read))
  }

  #read(commands: readonly StoreCommand[]): Promise<void> | undefined {
    const keys: ByteString[] = []
    for (const command of commands)
      if (command.type === 'txn')
        for (const { key } of command.then) if (keys.length < maxKeys) keys.push(key)
    return keys.length === 0 ? undefined : this.#options.prefetch(keys)
  }
}
