import type { ByteString } from '../../core/base/bytes.ts'
import { firstWhere } from '../../core/base/first-where.ts'
import type { KeyValue } from '../../core/contracts/store.ts'
import type { Logger } from '../../core/contracts/world.ts'
import type { RangeState } from '../../core/block/range-follower.ts'
import type { ServiceInstance } from './discovery-types.ts'
import { decodeInstance, idOfKey } from './instance-entry.ts'

// Maintains the instances of one service, sorted by id, from the states of a watch. It decodes only changed entries,
// so a change costs little more than a copy of the array.
export class InstanceList {
  readonly #logger: Logger
  #instances: readonly ServiceInstance[] = []

  constructor(logger: Logger) {
    this.#logger = logger
  }

  /** Returns the list for `state`. Lists returned earlier are never modified. */
  take(state: RangeState): readonly ServiceInstance[] {
    const { kvs, changed } = state
    // When over a quarter of the entries have changed, sorting again is cheaper than splicing each in.
    if (changed === undefined || changed.length > kvs.size / 4) this.#instances = this.#decodeAll(state)
    else this.#instances = this.#withChanges(state, changed)
    return this.#instances
  }

  #decodeAll({ kvs }: RangeState): readonly ServiceInstance[] {
    const known = new Map(this.#instances.map((instance) => [instance.id, instance]))
    const instances: ServiceInstance[] = []
    for (const kv of kvs.values()) {
      const before = known.get(idOfKey(kv.key))
      const instance = before?.revision === kv.modRevision ? before : this.#decode(kv)
      if (instance !== undefined) instances.push(instance)
    }
    return instances.sort((a, b) => (a.id < b.id ? -1 : 1))
  }

  #withChanges({ kvs }: RangeState, changed: readonly ByteString[]): readonly ServiceInstance[] {
    const instances = [...this.#instances]
    for (const key of new Set(changed)) {
      const id = idOfKey(key)
      const at = firstWhere(instances.length, (i) => (instances[i] as ServiceInstance).id >= id)
      const kv = kvs.get(key)
      const instance = kv === undefined ? undefined : this.#decode(kv)
      instances.splice(at, instances[at]?.id === id ? 1 : 0, ...(instance === undefined ? [] : [instance]))
    }
    return instances
  }

  #decode(kv: KeyValue): ServiceInstance | undefined {
    const instance = decodeInstance(kv)
    if (instance === undefined) {
      this.#logger.log('warn', 'ignoring a malformed entry in the service registry', { key: kv.key })
    }
    return instance
  }
}
