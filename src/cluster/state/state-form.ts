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

/** A model's keys, and what it would have to read all of them to find out. */
export interface ModelKeys {
  readonly versions: VersionMap
  readonly sums: KeySums
  readonly leased: LeasedKeys
}

/** What `DiskState` needs of a model: a store or a shard. */
export interface StateForm {
  keys(): ModelKeys & VersionHolder & { largeDeleteBytes: number }
  /** Absent where snapshots have no history. */
  history?(): History
  /** The whole state, frozen. */
  snapshot(): Iterable<Uint8Array>
  /** The same without the keys, and without the events up to `movedRevision`, if it is given. */
  rest(movedRevision: number | undefined): Iterable<Uint8Array>
  /** For either of them. */
  reader(): StateReader
}

/** Works in steps. Throws `corrupt`. */
export interface StateReader {
  readonly keys: VersionHolder
  readonly history?: History
  add(chunk: Uint8Array): Generator<void, void, undefined>
  /** Returns the call that gives the model this state. The arguments complete a `rest`. */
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
    *finish(found, history = reader.history) {
      const content = yield* reader.finish()
      if (found === undefined) return () => model.adopt(content)
      const keys = {
        ...content.keys,
        current: found.versions,
        history,
        compactRevision: history.compactRevision,
      }
      const leaseTable = content.leaseTable.clone(found.leased)
      return () => model.adopt({ ...content, keys, keySums: found.sums, leaseTable })
    },
  }
}
