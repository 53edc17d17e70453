import { isAlthingError } from '../contracts/errors.ts'
import type { Watch, WatchBatch } from '../contracts/store.ts'

/** Yields a watch's batches, and ends quietly when its store closes. Other errors are thrown. */
export async function* untilClosed(watch: Watch): AsyncGenerator<WatchBatch, void, undefined> {
  try {
    yield* watch
  } catch (error) {
    if (!isAlthingError(error, 'closed')) throw error
  } finally {
    watch.close()
  }
}
