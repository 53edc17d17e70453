import { eraseOldKeys } from '../migrations/old-families.ts'
import type { Edit } from './edit.ts'
import type { Entry } from './entry.ts'

/** Removes a job, together with its logs and its records of its children. */
export function erase(edit: Edit, entry: Entry): void {
  const { id, note } = entry.set({ state: 'removed' })
  if (note.hasLogs === true) edit.clear(entry.keys.range('logs', id))
  eraseOldKeys(edit, entry)
  if (note.family !== undefined)
    for (const kind of ['results', 'children'] as const) edit.clear(entry.keys.range(kind, id))
}
