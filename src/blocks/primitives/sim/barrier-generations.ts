import { type ByteString, type KeySpan } from '../../../core/base/bytes.ts'
import { byCreation } from '../../../core/block/range-pages.ts'
import type { KeyValue } from '../../../core/contracts/store.ts'
import { type Passage, passageOf } from '../gathering.ts'
import { applyEvent, type EventLog } from '../../../testing/checkers/event-log.ts'
import { InvariantViolation } from '../../../testing/invariants/violation.ts'

export interface WatchedBarrier {
  readonly name: string
  readonly range: KeySpan
  readonly parties: number
  /** Whether the barrier stays shut until all parties of the previous generation have left. */
  readonly isDouble: boolean
}

/** One simulated user's passage through a barrier. The times are the simulator's true time. */
export interface ObservedPassage extends Passage {
  readonly user: string
  readonly barrier: string
  readonly cameMs: number
  readonly passedMs: number
}

/**
 * Checks that a barrier opens for exactly `parties` parties, the longest waiting ones, all present at that revision.
 * Only they pass, and none before the last has arrived. A double barrier admits nobody until the previous generation
 * has left. See Mellor-Crummey and Scott, "Algorithms for scalable synchronization" (1991).
 */
export function checkBarrierGenerations(
  barrier: WatchedBarrier,
  passages: readonly ObservedPassage[],
  events: EventLog,
): InvariantViolation | undefined {
  const openings = openingsOf(barrier, events)
  const ownPassages = passages.filter((each) => each.barrier === barrier.name)
  const problem = typeof openings === 'string' ? openings : problemOfPassages(ownPassages, barrier, openings)
  return problem === undefined
    ? undefined
    : new InvariantViolation('barrier-generations', `${barrier.name}: ${problem}`)
}

/** Returns the revisions at which the barrier opened, or a description of the first wrong opening. */
function openingsOf(barrier: WatchedBarrier, events: EventLog): ReadonlySet<number> | string {
  const present = new Map<ByteString, KeyValue>()
  const openings = new Set<number>()
  for (const { revision, events: changes } of events.between(barrier.range, 0, Infinity)) {
    const marked = changes.flatMap((event) => {
      const passage = event.type === 'put' ? passageOf(event.kv) : undefined
      return event.type === 'put' && passage !== undefined ? [{ kv: event.kv, index: passage.index }] : []
    })
    const problem = marked.length === 0 ? undefined : problemOfOpening(barrier, marked, present)
    if (problem !== undefined) return `it opened at revision ${revision} ${problem}`
    if (marked.length > 0) openings.add(revision)
    for (const event of changes) applyEvent(present, event)
  }
  return openings
}

function problemOfOpening(
  { parties, isDouble }: WatchedBarrier,
  marked: readonly { readonly kv: KeyValue; readonly index: number }[],
  present: ReadonlyMap<ByteString, KeyValue>,
): string | undefined {
  if (marked.length !== parties) return `for ${marked.length} parties, where ${parties} are waited for`
  const waiting = byCreation([...present.values()].filter((kv) => passageOf(kv) === undefined))
  const isInTurn = marked.every(({ kv, index }) => waiting[index]?.key === kv.key)
  if (!isInTurn) return `for others than the first ${parties} of the ${waiting.length} that waited`
  if (isDouble && waiting.length < present.size)
    return `while ${present.size - waiting.length} of the former generation had not left`
  return undefined
}

function problemOfPassages(
  passages: readonly ObservedPassage[],
  { parties }: WatchedBarrier,
  openings: ReadonlySet<number>,
): string | undefined {
  const places = new Map<string, ObservedPassage>()
  for (const passage of passages) {
    const { user, generation, index } = passage
    const what = `${user} passed with generation ${generation} as number ${index}`
    if (!openings.has(generation) || index >= parties) return `${what}, but that generation never existed`
    const other = places.get(`${generation}/${index}`)
    if (other !== undefined) return `${what}, as did ${other.user}`
    places.set(`${generation}/${index}`, passage)
    const late = passages.find((each) => each.generation === generation && each.cameMs > passage.passedMs)
    if (late !== undefined) return `${what}, before ${late.user} of the same generation came`
  }
  return undefined
}
