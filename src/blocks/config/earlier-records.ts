import type { CallOptions, Store } from '../../core/contracts/store.ts'
import {
  decodeHistoryEntry,
  globalScope,
  historyKey,
  historyRange,
  type StoredVersion,
} from './config-record.ts'
import type { Records } from './config-view.ts'

/** Walks back through the history of a service and the global layer, newest first. Skips versions never promoted. */
export async function* earlierRecords(
  store: Store,
  service: string,
  records: Records,
  call: CallOptions,
): AsyncGenerator<Records> {
  const previousStable = async (scope: string, stable: StoredVersion): Promise<StoredVersion | undefined> => {
    for (let end = historyKey(scope, stable.version); ;) {
      const range = { ...historyRange(scope), end, limit: 1, skipCount: true }
      const [kv] = (await store.range({ ...range, order: 'descending' }, call)).kvs
      if (kv === undefined) return undefined
      const entry = decodeHistoryEntry(kv.key, kv.value)
      if ((entry.steps.at(-1)?.step ?? 'promoted') === 'promoted') return entry
      end = kv.key
    }
  }
  let current = records
  let scopes = (['service', 'global'] as const).filter((scope) => records[scope] !== undefined)
  const writtenMs = (scope: keyof Records): number =>
    (current[scope]?.staged?.version ?? current[scope]?.stable)?.atMs ?? 0
  for (;;) {
    const [scope] = scopes.toSorted((a, b) => writtenMs(b) - writtenMs(a))
    const record = scope && current[scope]
    if (scope === undefined || record === undefined) return
    const stable = record.staged
      ? record.stable
      : await previousStable(scope === 'global' ? globalScope : service, record.stable)
    if (stable === undefined) scopes = scopes.filter((each) => each !== scope)
    else yield (current = { ...current, [scope]: { ...record, stable, staged: undefined } })
  }
}
