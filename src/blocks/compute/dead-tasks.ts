// Dead letters: a task that has failed for good keeps its record and input until it is replayed, dropped or
// resubmitted.
import { prefixRange } from '../../core/base/bytes.ts'
import {
  deleteKey,
  isAbsent,
  isPresent,
  putJson,
  readKeys,
  recordIn,
  writtenAt,
} from '../../core/block/key-operations.ts'
import { keySegment, nameOfSegment, randomId } from '../../core/block/names.ts'
import type { StoreParts } from '../../core/block/store-parts.ts'
import { refusal } from '../../core/contracts/errors.ts'
import type { CallOptions, Store } from '../../core/contracts/store.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import { keys, membersOf } from './compute-keys.ts'
import type { DeadRecord } from './records.ts'

/** A submitted task whose attempts have all failed. */
export interface DeadTask {
  /** The id of the task. */
  readonly id: string
  /** The name of its function or program. */
  readonly name: string
  /** When it failed, in Unix milliseconds. */
  readonly atMs: number
  /** The message of its last failure. */
  readonly error: string
}

/** Selects a page of dead letters. */
export interface DeadTaskOptions extends CallOptions {
  /** The last id of the previous page. */
  readonly after?: string | undefined
  /** Default 100, and at most 1,000. */
  readonly limit?: number | undefined
}

export async function listDeadTasks(store: Store, options: DeadTaskOptions): Promise<DeadTask[]> {
  const { after, limit = 100, ...call } = options
  const key = after === undefined ? keys.dead : `${keys.dead}${keySegment('after', after)}\0`
  const page = { ...prefixRange(keys.dead), key, limit: wholeNumber('limit', limit, 1, 1_000) }
  return (await store.range({ ...page, skipCount: true }, call)).kvs.map((kv) => {
    const { task, atMs, error } = recordIn<DeadRecord>(kv)
    return { id: nameOfSegment(kv.key.slice(keys.dead.length)), name: task.name, atMs, error }
  })
}

/** Replays or drops a dead letter. A gang is a set of tasks that start together, so its letters are handled as one. */
export async function resolveDeadTask(
  { store, world }: StoreParts,
  name: string,
  action: 'replay' | 'drop',
  call: CallOptions | undefined,
): Promise<void> {
  const id = keySegment('id', name)
  const [letterKv] = await readKeys(store, [keys.dead + id], call)
  const members = letterKv === undefined ? [id] : membersOf(id, recordIn<DeadRecord>(letterKv).task)
  const memberKeys = members.map((member) => keys.dead + member)
  const memberKvs = await readKeys(store, memberKeys, call)
  const letters = memberKvs.flatMap((kv) => (kv ? { kv, id: kv.key.slice(keys.dead.length) } : []))
  if (letters.length === 0) throw refusal('not-found', `there is no dead letter of the task ${name}`)
  const ifUnchanged = letters.flatMap(({ kv, id }) => [
    writtenAt(kv.key, kv.modRevision),
    isAbsent(keys.tasks + id),
    isPresent(keys.inputs + id),
  ])
  const fresh = { nonce: randomId(world), atMs: world.clock.wallMs() }
  const then = letters.flatMap(({ kv, id }) => {
    if (action === 'drop') return [deleteKey(kv.key), deleteKey(keys.inputs + id)]
    const task = { ...recordIn<DeadRecord>(kv).task, ...fresh }
    return [deleteKey(kv.key), putJson(keys.tasks + id, task), deleteKey(keys.ended + id)]
  })
  if ((await store.txn({ compare: ifUnchanged, then }, call)).succeeded) return
  // The id was submitted again. The previous release leaves the letter behind then, so a drop deletes only that.
  const compare = letters.map(({ kv }) => writtenAt(kv.key, kv.modRevision))
  if (action === 'drop') await store.txn({ compare, then: letters.map(({ kv }) => deleteKey(kv.key)) }, call)
  else throw refusal('conflict', `the task ${name} has been submitted or replayed since it failed`)
}
