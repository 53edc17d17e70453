// The rules of a pairing, as a pure state machine. `pairing.ts` reads both sides, and carries out each step.
//
// The sides are a store, and a part of its data that is kept elsewhere, such as a bucket. Both record a generation
// that rises every minute, so a restored side lags. An incarnation identifies one copy of a side's data, and a run
// one server process. After a change of run, a claim asks whether the recorded run is still in use.
type SideName = 'store' | 'part'

/** The record that each side stores. */
export interface PairRecord {
  /** The generation rises in the store first, and then in the part. */
  readonly generation: number
  readonly atMs: number
  /** The incarnations of the two sides. */
  readonly store: string
  readonly part: string
  /** Set by a migration, until the new store starts a generation of its own. */
  readonly isMigrated?: boolean
  /** The server process of each side. A restart, a failover and a physical copy all change it. */
  readonly runs?: Partial<Record<SideName, string>>
  /** Set by a process that uses another run. The recorded run's users clear it, to show that they are alive. */
  readonly claimedAtMs?: number
  /** The store's run that left a claim unanswered. It may take the part back. */
  readonly former?: { readonly run: string; readonly generation: number }
}

interface SideView {
  readonly record: PairRecord | undefined
  /** Empty for the original data, and `undefined` if the engine cannot tell. */
  readonly incarnation: string | undefined
  readonly runs?: readonly string[] | undefined
}

export interface PartTraits {
  /** True if the part's data never changes. An older copy can then only lack some, which its readers notice. */
  readonly isImmutable?: boolean
  /** True if nobody polls the part for claims. Another run must then wait until the record is abandoned. */
  readonly isUnattended?: boolean
}

/** `answer` renews without a new generation. `exclude` and `advance` each start one. */
type Phase = 'check' | 'renew' | 'answer' | 'adopt' | 'exclude' | 'advance' | 'done'

export interface PairState extends PartTraits, Record<SideName, SideView> {
  readonly phase: Phase
  /** A role that only reads is denied its claim, and continues without it. */
  readonly claim: 'none' | 'made' | 'denied'
  readonly atMs: number
}

/** The next action. Sides are written in order. After a lost race the phase stays, unless the write `isOptional`. */
type PairStep =
  | { do: 'refuse'; problem: string; isOldCopy?: true }
  | { do: 'finish' | 'postpone' | 'wait' | 'take-back' | 'exclude' }
  | { do: 'claim'; side: SideName; record: PairRecord }
  | { do: 'write'; sides: readonly SideName[]; record: PairRecord; next: Phase; isOptional?: true }

/** The sides may differ by one generation, so a failover that loses less than this stops nothing. */
export const generationMs = 60_000
/** How often a part's users check for a claim. */
export const answerMs = 2_000
const claimMs = 3 * answerMs
/** Nobody uses a part whose record is this old. */
const abandonedMs = 5 * generationMs
/** A former run that returns after this many generations is more likely an old primary than the original. */
const formerGenerations = 60

/** Refuses sides that have diverged. Then it settles any claim, and brings both records up to date. */
export function nextStep(state: PairState): PairStep {
  const comparison = compared(state)
  const { phase, store, part, now, lead, isBack } = comparison
  const write = { do: 'write', sides: ['store', 'part'], record: now, next: 'done' } as const
  const raised = { ...now, generation: now.generation + 1 }
  if (phase === 'adopt') return { ...write, record: { ...now, former: undefined }, next: 'exclude' }
  if (isOldCopy(comparison)) return { do: 'refuse', problem: 'is an old copy of one in use', isOldCopy: true }
  const problem = problemIn(comparison)
  if (problem !== undefined) return { do: 'refuse', problem }
  if (phase === 'exclude' || phase === 'advance') {
    if (lead !== 0) return { ...write, next: phase }
    return { ...write, record: raised, next: phase === 'exclude' ? 'advance' : 'done' }
  }
  const claim = claimStep(comparison)
  if (claim !== undefined) return claim
  if (phase === 'check') return { do: 'finish' }
  // Either a failover, or a fresh clone runs beside its original. Only one of those two may go on.
  if (lead < 0 || isBack) return { do: isBack ? 'take-back' : 'exclude' }
  if (lead > 0) return { ...write, sides: ['part'], isOptional: true }
  const isDue = store.record === undefined || Math.abs(now.atMs - store.record.atMs) >= generationMs
  const isMoved = part.record?.store !== now.store || part.record.part !== now.part
  if (isDue || isMoved) return { ...write, record: phase === 'renew' ? raised : now, isOptional: true }
  const isCurrent = [store, part].every(({ record }) => usersIn(record) === usersIn(now))
  return isCurrent ? { do: 'finish' } : { ...write, isOptional: true }
}

type Comparison = ReturnType<typeof compared>

/** Compares the sides. `now` is an up-to-date record, and the store is `lead` generations ahead of the part. */
function compared(state: PairState) {
  const { store, part, atMs } = state
  const ours = store.record?.generation ?? 0
  const theirs = part.record?.generation ?? 0
  const { runs, former } = part.record ?? {}
  const isUnknownRun = isUnknown(runs?.store, store)
  const isFormer = former !== undefined && !isUnknown(former.run, store) && ours >= former.generation - 1
  const lastOwner = former ?? (isUnknownRun ? { run: runs?.store as string, generation: theirs } : undefined)
  const now = {
    generation: Math.max(ours, theirs),
    atMs,
    // `althing migrate` carries a side's incarnation along in its record.
    store: store.incarnation || (store.record?.store ?? ''),
    part: part.incarnation || (part.record?.part ?? ''),
    runs: { store: store.runs?.at(-1), part: part.runs?.at(-1) },
    // A client that has used both runs proves a failover.
    former: isFormer || theirs - (lastOwner?.generation ?? 0) > formerGenerations ? undefined : lastOwner,
  }
  // This store is the `former` run, so the one that took the part was a clone.
  const isBack = isUnknownRun && isFormer && store.record?.runs?.store !== runs?.store
  return { ...state, now, lead: ours - theirs, isBack }
}

/** Whether the store was pointed at an outdated copy of a part that is still in use. A cloned store may use any. */
function isOldCopy({ store, part, now, lead, atMs, isImmutable }: Comparison): boolean {
  const { record } = store
  if (isImmutable !== true || record === undefined || part.record === undefined || lead <= 1) return false
  const isSameStore = record.store === now.store && !isUnknown(record.runs?.store, store)
  return isSameStore && record.part !== now.part && atMs - record.atMs < abandonedMs
}

/** Says how the sides have diverged: only one is a new copy, or they are more than a generation apart. */
function problemIn({ store, part, now, lead, isBack, isImmutable }: Comparison): string | undefined {
  const { record } = part
  const canTell = record !== undefined && store.incarnation !== undefined && part.incarnation !== undefined
  const isOtherStore = canTell && record.store !== now.store
  const isOtherPart = canTell && record.part !== now.part
  if (isOtherStore && !isOtherPart) return 'belongs to another copy of this store'
  if (lead < 0 && store.record?.isMigrated === true)
    return 'has been used by another copy of this store since the migration'
  if (lead < -1 && !isBack) return 'is newer than this store, which was restored or cloned'
  if (isImmutable === true) return undefined
  return lead > 1 || (isOtherPart && !isOtherStore) ? 'was restored or copied without this store' : undefined
}

/** If only one side is on an unknown run, asks through the other side whether the recorded run is still in use. */
function claimStep(comparison: Comparison): PairStep | undefined {
  const { store, part, now, isBack, claim, atMs, isUnattended } = comparison
  const isNewStore = isUnknown(part.record?.runs?.store, store) && !isBack
  const isNewPart = isUnknown(store.record?.runs?.part, part)
  if (isNewStore === isNewPart || part.record?.part !== now.part || claim === 'denied') return undefined
  const { record } = isNewStore ? part : store
  if (record === undefined || atMs - record.atMs >= abandonedMs) return undefined
  if (isUnattended === true) return { do: 'postpone' }
  if (record.claimedAtMs !== undefined)
    return Math.abs(atMs - record.claimedAtMs) >= claimMs ? undefined : { do: 'wait' }
  const problem = isNewStore ? 'belongs to another copy of this store' : 'is a copy of another one'
  if (claim === 'made') return { do: 'refuse', problem: `${problem}, which is still in use` }
  return { do: 'claim', side: isNewStore ? 'part' : 'store', record: { ...record, claimedAtMs: atMs } }
}

/** Whether a side's client has never used this run, as far as its engine can tell. */
function isUnknown(run: string | undefined, { runs }: SideView): boolean {
  return run !== undefined && runs?.includes(run) === false
}

function usersIn(record: PairRecord | undefined): string {
  return JSON.stringify([record?.runs, record?.former, record?.claimedAtMs])
}
