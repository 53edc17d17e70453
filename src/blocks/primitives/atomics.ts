import type { Requirements } from '../../core/block/guarantees.ts'
import { keySegment } from '../../core/block/names.ts'
import { Service, type ServiceOptions } from '../../core/block/service.ts'
import { type AtomicOptions, AtomicValue } from './atomic-value.ts'
import { assertKnownOptions } from '../../core/contracts/known-options.ts'

/** The engine guarantees that atomic values need. */
export const atomicRequirements: Requirements = { recipe: 'atomic value', needs: ['linearizable', 'fencing'] }

/** Named values with atomic updates. Available as `althing.atomics`. */
export class Atomics extends Service {
  constructor(options: ServiceOptions) {
    super('atomics', atomicRequirements, options, [AtomicValue])
  }

  /**
   * Returns a typed handle to the named value, without contacting the store.
   *
   * @example
   * ```ts
   * const limit = althing.atomics.value<number>('limit')
   * await limit.update((current = 100) => current * 2)
   * ```
   */
  value<T = unknown>(name: string, options: AtomicOptions<T> = {}): AtomicValue<T> {
    assertKnownOptions(options, ['codec', 'schema'])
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
