import type { StateForm, StateReader } from '../../../cluster/state/state-form.ts'
import type { ShardKeys } from '../model/shard-keys.ts'
import { ShardModel } from '../model/shard-model.ts'
import { restoreShard, ShardReader, shardSnapshot, snapshotWithoutKeys } from '../model/shard-snapshot.ts'

/** Lets `DiskState` save and load a shard's model. Loading a snapshot replaces the model. */
export class ShardForm implements StateForm {
  model = new ShardModel()

  keys(): ShardKeys {
    return this.model.keys
  }

  snapshot(): Iterable<Uint8Array> {
    return shardSnapshot(this.model)
  }

  rest(): Iterable<Uint8Array> {
    return snapshotWithoutKeys(this.model)
  }

  /** Restores a snapshot into memory, for a shard without a disk. */
  *restore(chunks: Iterable<Uint8Array>): Generator<void> {
    this.model = yield* restoreShard(chunks)
  }

  reader(): StateReader {
    const reader = new ShardReader()
    const adopt = (model: ShardModel): void => {
      model.keys.largeDeleteBytes = this.model.keys.largeDeleteBytes
      this.model = model
    }
    return {
      keys: reader.keys,
      add: (chunk) => reader.add(chunk),
      *finish(storedKeys) {
        const model = reader.finish(storedKeys)
        yield
        return () => adopt(model)
      },
    }
  }
}
