import type { Requirements } from '../../core/block/guarantees.ts'
import { keySegment } from '../../core/block/names.ts'
import { Service, type ServiceOptions } from '../../core/block/service.ts'
import { type AtomicOptions, AtomicValue } from './atomic-value.ts'

export const atomicRequirements: Requirements = {
  recipe: 'atomic value',
  needs: ['linearizable', 'fencing'],
}

/** Atomic values by name. */
export class Atomics extends Service {
  constructor(options: ServiceOptions) {
    super('atomics', atomicRequirements, options, [AtomicValue])
  }

  /** The value of this name, as this type. Nothing is read or written yet. */
  value<T = unknown>(name: string, options: AtomicOptions<T> = {}): AtomicValue<T> {
    const key = `/althing/atomics/${keySegment('name', name)}`
    return new AtomicValue<T>(
      {
        store: this.store,
        name,
        key,
        assertOpen: () => this.assertOpen(),
        follow: (read, signal) => this.follow(key, read, signal),
      },
      options,
    )
  }
}
