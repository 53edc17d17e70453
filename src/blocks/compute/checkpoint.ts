import { textFromBytes } from '../../core/base/bytes.ts'
import { parseWorkingJson, type ValueDialect } from '../../core/contracts/values.ts'
import type { CallOptions, Operation, Store } from '../../core/contracts/store.ts'
import { staleToken } from '../../core/block/fencing.ts'
import { deleteKey, kvsOf, putJson, writtenAt } from '../../core/block/key-operations.ts'
import { keySegment } from '../../core/block/names.ts'
import { boundedJson } from '../../core/messages/bounded-json.ts'
import { keys } from './compute-keys.ts'

/** Saved progress, from which long-running work resumes after a crash. */
export interface Checkpoint<State = unknown> {
  /** The last saved state, or `undefined` on the first run. */
  readonly state: State | undefined
  /**
   * Saves the state, as JSON of up to 512 KiB. `NaN`, `Infinity`, `Map`, `Set` and typed arrays are kept.
   * @throws `stale-token` if another process has taken over the work.
   */
  save(state: State): Promise<void>
}

/** A checkpoint that is opened by name with `compute.checkpoint()`. */
export interface NamedCheckpoint<State = unknown> extends Checkpoint<State> {
  /** Deletes the state, so that the next run starts from scratch. This checkpoint cannot save afterwards. */
  clear(): Promise<void>
}

export function checkpointOver<State>(
  saved: Uint8Array | undefined,
  write: (bytes: Uint8Array) => Promise<void>,
  dialect: ValueDialect = 'lossless',
): Checkpoint<State> {
  const checkpoint = {
    state: saved && (parseWorkingJson(textFromBytes(saved)) as State | undefined),
    async save(state: State): Promise<void> {
      await write(boundedJson('state', state, undefined, dialect))
      checkpoint.state = state
    },
  }
  return checkpoint
}

/** Opens a named checkpoint. One transaction reads its state and fences off everyone who opened it earlier. */
export async function openCheckpoint<State>(
  store: Store,
  name: string,
  options?: CallOptions,
  dialect?: ValueDialect,
): Promise<NamedCheckpoint<State>> {
  const key = keys.checkpoints + keySegment('name', name)
  const owner = `${key}/owner`
  const reply = await store.txn({ then: [{ op: 'range', key }, putJson(owner, 0)] }, options)
  const { revision } = reply
  const write = async (...then: Operation[]): Promise<void> => {
    const { succeeded } = await store.txn({ compare: [writtenAt(owner, revision)], then })
    if (!succeeded) throw staleToken({ key: owner, token: revision })
  }
  const saved = kvsOf(reply)[0]?.value
  const checkpoint = checkpointOver<State>(saved, (value) => write({ op: 'put', key, value }), dialect)
  return Object.assign(checkpoint, { clear: () => write(deleteKey(key), deleteKey(owner)) })
}
