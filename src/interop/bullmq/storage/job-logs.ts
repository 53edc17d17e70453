import { textFromBytes } from '../../../core/base/bytes.ts'
import { readWholeRange } from '../../../core/block/range-pages.ts'
import type { EditOptions } from './editor.ts'
import type { QueueData } from './queue-data.ts'

/** Returns how many rows the job has. */
export async function addLog(
  data: QueueData,
  id: string,
  row: unknown,
  keep = 0,
  options?: EditOptions,
): Promise<number> {
  const key = data.keys.of('logs', id, data.ids.v7())
  await data.editJob(
    id,
    'addLog',
    (entry, edit) => {
      entry.set().note.hasLogs = true
      edit.apply({ op: 'put', key, value: Buffer.from(String(row)) })
    },
    options,
  )
  const { count } = await data.link.store.range({ ...data.keys.range('logs', id), countOnly: true })
  if (!keep || count <= keep) return count
  await trimLogs(data, id, keep)
  return keep
}

/** Keeps the newest rows. */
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
