import { declared } from './declared.ts'
import type { EngineAdapters } from '../engines/engine-adapters.ts'
import { type ReservedKeys, reserveShareBy } from '../core/contracts/store-reserve.ts'

/** The keys that a full store must still accept: those of all blocks, and the notices of accepted weaknesses. */
export const reservedKeys: readonly ReservedKeys[] = [
  ...Object.values(declared('reserve')),
  { upkeep: ['accepted/'] },
]

const reserveShare = reserveShareBy(reservedKeys)

/** Merges the blocks' implementations of the engines' optional contracts, such as job stores and logs. */
export function declaredAdapters(): EngineAdapters {
  const adapters = Object.values(declared('adapters')).map((load) => load())
  return Object.assign({ reserveShare }, ...adapters) as EngineAdapters
}
