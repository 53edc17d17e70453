import { BTree } from '../../core/base/btree.ts'
import type { ByteString } from '../../core/base/bytes.ts'
import type { KeyValue } from '../../core/contracts/store.ts'
import type { History } from '../../core/model/history.ts'
import type { KeySums } from '../../core/model/key-sums.ts'
import type { LeasedKeys } from '../../core/model/leased-keys.ts'
import { writeSnapshot } from '../../core/model/snapshot.ts'
import { SnapshotReader } from '../../core/model/snapshot-reader.ts'
import type { StoreModel } from '../../core/model/store-model.ts'
import type { VersionHolder, VersionMap } from '../../core/model/version-map.ts'

/** A model's keys, with the summaries that would otherwise take a scan of all of them. */
export interface ModelKeys {
  readonly versions: VersionMap
  readonly sums: KeySums
  readonly leased: LeasedKeys
}

/** The interface through which `DiskState` saves and loads a model: a store or a shard. */
export interface StateForm {
  keys(): ModelKeys & VersionHolder & { largeDeleteBytes: number }
  /** Absent if the model's snapshots have no history. */
  history?(): History
  /** Freezes and serializes the whole state. */
  snapshot(): Iterable<Uint8Array>
  /** Serializes the state without its keys, and without the events up to `movedRevision`, if given. */
  rest(movedRevision: number | undefined): Iterable<Uint8Array>
  /** Returns a reader for the output of either `snapshot` or `rest`. */
  reader(): StateReader
}

/** Reads a serialized state in steps. Throws `corrupt`. */
export interface StateReader {
  readonly keys: VersionHolder
  readonly history?: History
  add(chunk: Uint8Array): Generator<void, void, undefined>
  /** Returns a function that switches the model to this state. The arguments supply what `rest` left out. */
  finish(keys?: ModelKeys, history?: History): Generator<void, () => void, undefined>
}

export function storeForm(model: StoreModel): StateForm {
  return {
    keys: () => model,
    history: () => model.history,
    snapshot: () => model.snapshot(),
    rest(movedRevision) {
      const { keys, ...state } = model.freeze()
      return writeSnapshot({
        ...state,
        keys: {
          revision: keys.revision,
          compactRevision: movedRevision ?? keys.compactRevision,
          current: new BTree<ByteString, KeyValue>(),
          history: keys.history.after(keys.compactRevision),
        },
      })
    },
    reader: () => storeReader(model),
  }
}

function storeReader(model: StoreModel): StateReader {
  const reader = new SnapshotReader()
  return {
    keys: reader,
    history: reader.history,
    add: (chunk) => reader.add(chunk),
    *finish(storedKeys, history = reader.history) {
      const content = yield* reader.finish()
      if (storedKeys === undefined) return () => model.adopt(content)
      const keys = {
        ...content.keys,
        current: storedKeys.versions,
        history,
        compactRevision: history.compactRevision,
      }
      const leaseTable = content.leaseTable.clone(storedKeys.leased)
      return () => model.adopt({ ...content, keys, keySums: storedKeys.sums, leaseTable })
    },
  }
}
