import { recordIn } from '../../core/block/key-operations.ts'
import { byCreation, readWholeRange } from '../../core/block/range-pages.ts'
import type { CallOptions, KeyValue, Store } from '../../core/contracts/store.ts'
import { prefixRange } from '../../core/base/bytes.ts'
import type { GroupKeys, MemberRecord, OffsetRecord, PlanRecord } from './topic-keys.ts'

/** A consumer group as read at one revision of the store. */
export interface GroupView {
  readonly exists: boolean
  /** Oldest first. */
  readonly members: readonly (MemberRecord & { readonly id: string })[]
  readonly owners: ReadonlyMap<number, KeyValue>
  readonly offsets: ReadonlyMap<number, number>
  readonly plan: PlanRecord | undefined
  /** The plan's mod revision, or 0 without a plan. */
  readonly planRevision: number
}

export async function readGroup(store: Store, keys: GroupKeys, call: CallOptions): Promise<GroupView> {
  const { kvs } = await readWholeRange(store, prefixRange(keys.prefix), call)
  const ofKind = (kind: 'members' | 'offsets' | 'owners'): (readonly [string, KeyValue])[] => {
    const prefix = keys.of(kind, '')
    return byCreation(kvs.filter(({ key }) => key.startsWith(prefix))).map((kv) => [
      kv.key.slice(prefix.length),
      kv,
    ])
  }
  const plan = kvs.find(({ key }) => key === keys.plan)
  return {
    exists: kvs.length > 0,
    members: ofKind('members').map(([id, kv]) => ({ ...recordIn<MemberRecord>(kv), id })),
    owners: new Map(ofKind('owners').map(([id, kv]) => [Number(id), kv])),
    offsets: new Map(ofKind('offsets').map(([id, kv]) => [Number(id), recordIn<OffsetRecord>(kv).offset])),
    plan: plan === undefined ? undefined : recordIn<PlanRecord>(plan),
    planRevision: plan?.modRevision ?? 0,
  }
}
