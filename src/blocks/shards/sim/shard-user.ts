import { bytesFromText, textFromBytes } from '../../../core/base/bytes.ts'
import type { StoreParts } from '../../../core/block/store-parts.ts'
import type { KeyValue, Operation } from '../../../core/contracts/store.ts'
import type { Observations } from '../../../testing/store-simulation/observations.ts'
import type { SeededRandom } from '../../../testing/world/seeded-random.ts'
import type { ShardConfiguration } from './shard-configuration.ts'

/** What a program of the simulation gets. */
export interface ShardUser extends StoreParts {
  /** Of this life of the process: never the same twice. */
  readonly name: string
  readonly random: SeededRandom
  readonly configuration: ShardConfiguration
  readonly observations: Pick<Observations, 'violated'>
  /** True time. */
  nowMs(): number
  /** False once this life has ended. */
  isAlive(): boolean
  isStopping(): boolean
  /** Now and then kills or stalls the process a moment later: in the middle of the commit that it begins. */
  mayBeStruck(): void
}

export function putting(key: string, value: string, lease?: number): Operation {
  return { op: 'put', key, value: bytesFromText(value), lease }
}

export function textOf(kv: KeyValue | undefined): string | null {
  return kv === undefined ? null : textFromBytes(kv.value)
}
