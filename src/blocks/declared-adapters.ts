import { declared } from './declared.ts'
import type { EngineAdapters } from '../engines/engine-adapters.ts'

/** The adapters of all blocks, for any engine. */
export function declaredAdapters(): EngineAdapters {
  return Object.assign({}, ...Object.values(declared('adapters')).map((load) => load())) as EngineAdapters
}
