import { isAlthingError } from '../contracts/errors.ts'
import type { Watch, WatchBatch } from '../contracts/store.ts'

/** What a watch reports, until its store is closed: that ends the loop of a program, and is no failure of it. Throws what ends the watch otherwise. */
export async function* untilClosed(watch: Watch): AsyncGenerator<WatchBatch, void, undefined> {
  try {
    yield* watch
  } catch (error) {
    if (!isAlthingError(error, 'closed')) throw error
  } finally {
    watch.close()
  }
}
