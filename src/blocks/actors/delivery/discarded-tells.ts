// A tell that throws and is not retried becomes a dead letter. A program may throw to drop tells, so these are bounded.
import { prefixRange } from '../../../core/base/bytes.ts'
import { orderOf } from '../actor-keys.ts'
import { deadLetterEntries } from '../dead-letters.ts'
import type { Silo } from '../hosting/silo.ts'
import { Turn } from '../methods/turn.ts'
import type { Partition } from '../placement/partition.ts'
import type { Letter } from './delivery-queue.ts'

/** A partition keeps a tell while it has fewer dead letters than this, and as many of the tell's size fit in these bytes. */
const bound = { count: 1_000, bytes: 1024 * 1024 }
const recountMs = 10_000

export async function discardTell(turn: Turn, letter: Letter, error: unknown): Promise<void> {
  const { silo, actor, owner } = Turn.draft(turn)
  const { kv, target: method } = letter
  const isKept = !silo.kind.discardsTells && (await reserve(silo, actor.partition, kv.value.length))
  const fields = {
    id: actor.id,
    method,
    isDeadLetter: isKept,
    hint: "to retry such tells, use compatibility: '0.7' or retry.onThrow",
  }
  silo.warn('an actor method called by tell() threw; it will not be retried', error, fields, true)
  if (!isKept) return
  const failure = { ...letter, tray: 'mail', attempts: 1, error } as const
  for (const entry of deadLetterEntries(silo, actor.partition.index, orderOf(kv.key), kv.value, failure))
    owner.change('a dead letter').put(...entry)
}

/** Call it if the store refuses a dead letter. A full store must still get rid of the tell. */
export function suspendKeeping(silo: Silo, partition: Partition): void {
  partition.deadLetters = { atMs: silo.nowMs, counted: Promise.resolve(bound.count), added: 0 }
}

async function reserve({ kind, nowMs }: Silo, partition: Partition, bytes: number): Promise<boolean> {
  if (partition.deadLetters === undefined || nowMs - partition.deadLetters.atMs > recountMs) {
    const range = {
      ...prefixRange(kind.keys.of('dead', partition.index)),
      limit: bound.count,
      keysOnly: true,
    }
    const counted = partition.store.range(range).then(({ kvs }) => kvs.length)
    partition.deadLetters = { atMs: nowMs, counted, added: 0 }
  }
  const { deadLetters } = partition
  const count = (await deadLetters.counted) + deadLetters.added
  if (count >= Math.min(bound.count, bound.bytes / bytes)) return false
  deadLetters.added++
  return true
}
