// The work that an actor has started with `onEnd`: one entry for each start, until that work is no longer stored.
import { prefixRange } from '../../../core/base/bytes.ts'
import type { Ending, Notice } from '../../../core/block/owned-work.ts'
import { deliverPendingStarts } from '../delivery/starts.ts'
import { decode, type Draft } from './draft.ts'

export interface WorkEntry extends Pick<Ending, 'kind' | 'name' | 'id'> {
  /** The last ending that the actor has heard. */
  readonly heard?: Pick<Notice, 'key' | 'state' | 'mark' | 'token'> & { readonly atMs: number }
}

interface WorkRecord {
  /** The first start since the actor was last destroyed. */
  readonly since: string
  /** The last entry that was checked for expiry. */
  readonly checked?: string | undefined
  /** When that was, or when the record was made. Without it, a check is overdue. */
  readonly checkedMs?: number
}

/** Among an actor's data. It is followed by the id of the start. */
export const workEntries = 'work\t'
export const workRecord = 'work'
/** One ending in `every` checks more entries than they all add, so their number follows the work's retention. */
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

/** False if the actor must not hear of it: it is a repeat or out of date, or the actor that started the work was destroyed. */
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
  // A start that is delivered again finds its own work, which has then ended before.
  const isRepeat = state === 'duplicate' ? entry === undefined || last !== undefined : last?.key === key
  // A replayed dead letter must not undo a later ending. Neither a clock nor a token drops one alone.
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

/** Returns where the next check continues. */
async function dropExpired(draft: Draft, after = ''): Promise<string | undefined> {
  const { kind: type, world } = draft.silo
  const { key: root, end } = prefixRange(draft.key(workEntries))
  const kvs = await draft.read({ key: `${root}${after}\0`, end, limit: expiry.entries })
  const old = kvs
    .map(({ key, value }) => ({ key, ...decode<WorkEntry>(value) }))
    .filter(({ heard }) => heard !== undefined && world.clock.wallMs() - heard.atMs >= expiry.minAgeMs)
  // Only the entry can tell that an ending among the dead letters is out of date.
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

/** Newest first, so that stopping a run does not let one start that was queued behind it. */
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
  for (let before: string | undefined = end; before !== undefined; ) {
    const kvs = await draft.read({ key: root, end: before, order: 'descending', limit: erasedAtOnce })
    const erasures = kvs.map(async ({ key, value }) => {
      const { kind, name, id } = decode<WorkEntry>(value)
      await silo.kind.portOf(kind, name)?.erase(id, key.slice(root.length))
    })
    await Promise.all(erasures)
    before = kvs.at(-1)?.key
  }
}
