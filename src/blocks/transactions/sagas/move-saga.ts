import type { Move, Rewrite } from '../../../core/contracts/block-data.ts'
import type { KeyValue } from '../../../core/contracts/store.ts'
import { recordIn } from '../../../core/block/key-operations.ts'
import type { SagaRecord } from './saga-record.ts'

/** A saga replays the fences of its locks from its steps. They get the tokens that the locks have in the new store. */
export async function movedSaga(kv: KeyValue, move: Move): Promise<Rewrite | undefined> {
  const record = recordIn<SagaRecord>(kv)
  if (record.locks === undefined) return undefined
  for (const [key, copy] of await move.copies(record.locks))
    for await (const old of move.keys({ key, end: `${key}\0` }))
      for (const step of record.steps) step.result &&= step.result.replaceAll(fenceText(old), fenceText(copy))
  return { key: kv.key, record }
}

function fenceText({ key, createRevision }: KeyValue): string {
  return JSON.stringify({ key, token: createRevision })
}
