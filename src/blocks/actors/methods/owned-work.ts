// Tracks the jobs and workflows that an actor has started with `onEnd`. Each start has an entry among the actor's
// data until that work is no longer stored. The entry lets the actor receive each ending exactly once.
import { prefixRange } from '../../../core/base/bytes.ts'
import type { Ending, Notice } from '../../../core/block/owned-work.ts'
import { deliverPendingStarts } from '../delivery/starts.ts'
import { decode, type Draft } from './draft.ts'

export interface WorkEntry extends Pick<Ending, 'kind' | 'name' | 'id'> {
  /** The last ending that the actor has received. */
  readonly heard?: Pick<Notice, 'key' | 'state' | 'mark' | 'token'> & { readonly atMs: number }
}

interface WorkRecord {
  /** The first start since the actor was last destroyed. */
  readonly since: string
  /** The last entry that was checked for expiry. */
  readonly checked?: string | undefined
  /** The time of that check, or of the record's creation. Without it, a check is overdue. */
  readonly checkedMs?: number
}

/** The prefix of the entries among an actor's data. The id of the start follows it. */
export const workEntries = 'work\t'
export const workRecord = 'work'
/** One ending in `every` checks `entries` for expiry. That is more than they add, so old entries do not pile up. */
const expiry = { every: 8, entries: 16, minAgeMs: 3_600_000 }
const erasedAtOnce = 32

export function addWork(draft: Draft, start: string, entry: WorkEntry): void {
  draft.putRecord(draft.changeCollection('work with onEnd'), draft.key(workEntries + start), entry)
  const recordKey = draft.key(workRecord)
  draft.handle(workRecord, () =>
    draft.pending.add({
      recordKey,
      apply(record, write) {
        if (record !== undefined) return
        const checkedMs = draft.silo.world.clock.wallMs()
        draft.putRecord(write, recordKey, { since: start, checkedMs } satisfies WorkRecord)
      },
    }),
  )
}

/** Records that work has ended. Returns false to ignore a repeat, a stale ending, or one of a destroyed actor. */
export async function recordEnding(
  draft: Draft,
  { kind, name, id, key, state, owner, mark, atMs, token = 0 }: Notice,
): Promise<boolean> {
  const start = owner?.start ?? ''
  const recordKey = draft.key(workRecord)
  const entryKey = draft.key(workEntries + start)
  const [record, entry] = await Promise.all([
    draft.record(recordKey) as Promise<WorkRecord | undefined>,
    draft.record(entryKey) as Promise<WorkEntry | undefined>,
  ])
  if (record === undefined || (entry === undefined && start < record.since)) return false
  const last = entry?.heard
  // A start that is delivered twice reports its own work as a duplicate. That counts only as a first ending.
  const isRepeat = state === 'duplicate' ? entry === undefined || last !== undefined : last?.key === key
  // A replayed dead letter must not undo a later ending. It is stale only if both its token and its time are older.
  if (isRepeat || (token < (last?.token ?? 0) && atMs <= (last?.atMs ?? 0))) return false
  const { clock, random } = draft.silo.world
  const nowMs = clock.wallMs()
  // An actor with few entries may have too few endings to leave this to chance.
  const isOverdue = record.checked === undefined && nowMs - (record.checkedMs ?? 0) >= expiry.minAgeMs
  const isChecking = isOverdue || random.integer(1, expiry.every) === 1
  const checked = isChecking ? await dropExpired(draft, record.checked) : undefined
  const write = draft.owner.change('an ending')
  const heard = { key, state, mark, token, atMs: nowMs }
  draft.putRecord(write, entryKey, { kind, name, id, heard } satisfies WorkEntry, false)
  if (isChecking) draft.putRecord(write, recordKey, { ...record, checked, checkedMs: nowMs })
  return true
}

/** Deletes a page of entries whose work is no longer stored. Returns where the next check continues. */
async function dropExpired(draft: Draft, after = ''): Promise<string | undefined> {
  const { kind: type, world } = draft.silo
  const { key: root, end } = prefixRange(draft.key(workEntries))
  const kvs = await draft.read({ key: `${root}${after}\0`, end, limit: expiry.entries })
  const old = kvs
    .map(({ key, value }) => ({ key, ...decode<WorkEntry>(value) }))
    .filter(({ heard }) => heard !== undefined && world.clock.wallMs() - heard.atMs >= expiry.minAgeMs)
  // Keep the entries while the actor has dead letters: only an entry can show that such an ending is stale.
  const dead = prefixRange(type.keys.of('dead', draft.actor.partition.index, `${draft.actor.id}\t`))
  if (old.length > 0 && (await draft.read({ ...dead, limit: 1, keysOnly: true })).length === 0) {
    const checks = old.map(async ({ key, kind, name, id }) => {
      if (!(await type.portOf(kind, name)?.isStored(id, key.slice(root.length))))
        draft.owner.change('an ending').put(key, undefined)
    })
    await Promise.all(checks)
  }
  return kvs[expiry.entries - 1]?.key.slice(root.length)
}

/** Erases the actor's work, newest first, so that stopping a run does not start one that was queued behind it. */
export async function eraseWork(draft: Draft): Promise<void> {
  const { actor, silo } = draft
  if ((await draft.record(draft.key(workRecord))) === undefined) return
  await deliverPendingStarts(
    silo.parts,
    ({ id, onEnd }) => id === actor.id && onEnd !== undefined,
    { signal: silo.signal },
    { only: actor.partition.index, urgency: 'deliver' },
  )
  const { key: root, end } = prefixRange(draft.key(workEntries))
  for (let before: string | undefined = end; before !== undefined;) {
    const kvs = await draft.read({ key: root, end: before, order: 'descending', limit: erasedAtOnce })
    const erasures = kvs.map(async ({ key, value }) => {
      const { kind, name, id } = decode<WorkEntry>(value)
      await silo.kind.portOf(kind, name)?.erase(id, key.slice(root.length))
    })
    await Promise.all(erasures)
    before = kvs.at(-1)?.key
  }
}
