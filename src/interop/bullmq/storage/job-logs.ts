import { textFromBytes } from '../../../core/base/bytes.ts'
import { readWholeRange } from '../../../core/block/range-pages.ts'
import type { Edit } from './edit.ts'
import type { Entry } from './entry.ts'
import type { EditOptions } from './editor.ts'
import type { QueueData } from './queue-data.ts'

/** Appends a line to a BullMQ job's log, which has one store key for each line. Returns the number of lines. */
export async function addLog(
  data: QueueData,
  id: string,
  row: unknown,
  keep = 0,
  options?: EditOptions,
): Promise<number> {
  const key = data.keys.of('logs', id, data.ids.v7())
  const append = (entry: Entry, edit: Edit): void => {
    entry.set().note.hasLogs = true
    edit.apply({ op: 'put', key, value: Buffer.from(String(row)) })
  }
  await data.editJob(id, 'addLog', append, options)
  const { count } = await data.link.store.range({ ...data.keys.range('logs', id), countOnly: true })
  if (!keep || count <= keep) return count
  await trimLogs(data, id, keep)
  return keep
}

/** Deletes all but the newest `keep` lines. */
export async function trimLogs({ link, keys }: QueueData, id: string, keep: number): Promise<void> {
  const range = keys.range('logs', id)
  const { kvs } = await readWholeRange(link.store, { ...range, keysOnly: true })
  const last = kvs.at(-keep - 1)
  if (last !== undefined) await link.store.txn({ then: [{ op: 'delete', ...range, end: `${last.key}\0` }] })
}

export async function logsOf({ link, keys }: QueueData, id: string): Promise<readonly string[]> {
  const { kvs } = await readWholeRange(link.store, keys.range('logs', id))
  return kvs.map(({ value }) => textFromBytes(value))
}
