import { createHash } from 'node:crypto'
import { refusal } from '../../core/contracts/errors.ts'

// The one function that a cache may wrap without a `key`. The cache's name identifies it, and its arguments are the
// key. Its results also carry a stamp of its code. The stamp is not part of the key: it can only turn a hit into a
// miss.
export class WrappedFunction {
  call: object | undefined
  stamp: string | undefined

  /** Throws `conflict` if the cache wraps another function. `salt` separates functions that have the same code. */
  take(cache: string, call: (...given: never) => unknown, salt: string): void {
    if (this.call !== undefined)
      throw refusal(
        'conflict',
        `the cache "${cache}" already wraps another function, and the two would share results; wrap each function once and in its own cache, or pass the option key`,
        { field: 'key' },
      )
    this.call = call
    this.stamp = createHash('sha256')
      .update(`${salt} ${call.name} ${String(call)}`)
      .digest('hex')
      .slice(0, 12)
  }

  /** Whether another function computed this entry. A value that was `set` has no stamp. */
  disowns({ stamp }: { readonly stamp?: string | undefined }): boolean {
    return stamp !== undefined && this.stamp !== undefined && stamp !== this.stamp
  }
}
