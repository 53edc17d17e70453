import type { ByteString } from '../../core/base/bytes.ts'
import type { KeyValue } from '../../core/contracts/store.ts'
import type { Timers } from '../../core/contracts/world.ts'
import { UnreadableKeys } from '../../core/model/layered-versions.ts'
import type { TxnMutation } from '../../core/model/txn.ts'

/** In one turn of the loop. More would take longer than a sync, or leave the cache before it is used. */
const keysMax = 64
const bytesMax = 256 * 1024

/** Reads the keys of proposed transactions while the log syncs and the loop would be idle. Applying them then finds the keys in the cache. */
export class ReadAhead {
  readonly #timers: Pick<Timers, 'immediate'>
  readonly #get: (key: ByteString) => KeyValue | undefined
  readonly #keys: ByteString[] = []

  constructor(timers: Pick<Timers, 'immediate'>, get: (key: ByteString) => KeyValue | undefined) {
    this.#timers = timers
    this.#get = get
  }

  /** Call it after proposing, so that the write to the log starts first. */
  add({ then }: Pick<TxnMutation, 'then'>): void {
    for (const { key } of then) {
      if (this.#keys.length === keysMax) return
      if (this.#keys.push(key) === 1) this.#timers.immediate(() => this.#read())
    }
  }

  #read(): void {
    let bytes = 0
    try {
      for (const key of this.#keys.splice(0)) {
        bytes += this.#get(key)?.value.length ?? 0
        if (bytes > bytesMax) return
      }
    } catch (error) {
      // The files have reported their damage, or were closed.
      if (!(error instanceof UnreadableKeys)) throw error
    }
  }
}
