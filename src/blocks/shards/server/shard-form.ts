import type { StateForm, StateReader } from '../../../cluster/state/state-form.ts'
import type { ShardKeys } from '../model/shard-keys.ts'
import { ShardModel } from '../model/shard-model.ts'
import { restoreShard, ShardReader, shardSnapshot, snapshotWithoutKeys } from '../model/shard-snapshot.ts'

/** Holds a shard's model, which each snapshot replaces. */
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

  /** Where the keys can only be in memory. */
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
      *finish(found) {
        const model = reader.finish(found)
        yield
        return () => adopt(model)
      },
    }
  }
}
