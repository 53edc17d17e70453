import { declared } from './declared.ts'
import type { EngineAdapters } from '../engines/engine-adapters.ts'
import { type ReservedKeys, reserveShareBy } from '../core/contracts/store-reserve.ts'

/** Of all blocks, and of the notices of accepted weaknesses, which any block can leave. */
export const reservedKeys: readonly ReservedKeys[] = [
  ...Object.values(declared('reserve')),
  { upkeep: ['accepted/'] },
]

const reserveShare = reserveShareBy(reservedKeys)

/** The adapters of all blocks, for any engine. */
export function declaredAdapters(): EngineAdapters {
  const adapters = Object.values(declared('adapters')).map((load) => load())
  return Object.assign({ reserveShare }, ...adapters) as EngineAdapters
}
