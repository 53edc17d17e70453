import { hasKeys } from '../../core/block/range-pages.ts'
import type { StoreParts } from '../../core/block/store-parts.ts'
import { fileKeys } from './file-keys.ts'

export const keepDeletedMsDefault = 600_000

/** Whether some deleted contents are old enough to collect. It costs one small read. */
export async function hasDueGarbage(
  { store, world }: StoreParts,
  signal: AbortSignal,
  keepDeletedMs = keepDeletedMsDefault,
): Promise<boolean> {
  const due = {
    key: fileKeys.allGarbage.key,
    end: fileKeys.garbage(world.clock.wallMs() - keepDeletedMs + 1),
  }
  return await hasKeys(store, due, { signal })
}
