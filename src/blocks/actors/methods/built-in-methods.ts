// The methods that every actor has: firing a timer, receiving the ending of a job or workflow, and destroying. They
// run like a user's methods: one at a time, and committed in the same way.
import { retryVerdict } from '../retry-policy.ts'
import { createHash } from 'node:crypto'
import { exactJson } from '../../../core/base/exact-json.ts'
import { jsonBytes } from '../../../core/base/json-bytes.ts'
import type { Notice } from '../../../core/block/owned-work.ts'
import { valueDialects } from '../../../core/contracts/values.ts'
import { isThenable } from '../activation/activation.ts'
import type { MailRecord } from '../actor-keys.ts'
import { builtIn, type Request } from '../actor-parts.ts'
import type { ActorTimer } from '../collection-types.ts'
import { deadLetterEntries } from '../dead-letters.ts'
import { eraseResults } from '../receipts/erasure.ts'
import { copyOf } from '../wire.ts'
import { isCancellation, missingMethod } from './method-errors.ts'
import { eraseWork, recordEnding } from './owned-work.ts'
import { discardPendingTells } from './pending-tells.ts'
import { StoredTimers } from './stored-timers.ts'
import { Turn } from './turn.ts'

/** The input of one attempt to run an actor's earliest timer. It never leaves the host. */
export interface Firing {
  timer?: ActorTimer
  /** Called if the method is asynchronous, once it has had a turn of the event loop. */
  readonly waits?: () => void
}

export type BuiltInMethod = (turn: Turn, input: never) => unknown

const methods = new Map<string, BuiltInMethod>([
  [builtIn.fireTimer, fireTimer],
  [builtIn.ended, receiveEnding],
  [builtIn.recordFailure, (turn, record: (turn: Turn) => unknown) => record(turn)],
  [builtIn.skipTime, skipTime],
  // Loading the actor has already applied its redo log.
  [builtIn.redo, () => {}],
])

export function builtInMethod({ method, mailKey }: Request): BuiltInMethod | undefined {
  if (method !== builtIn.destroy) return methods.get(method)
  return async (turn, erases: true | undefined) => {
    await discardPendingTells(Turn.draft(turn), mailKey)
    if (erases) await eraseWork(Turn.draft(turn))
    if (erases) await eraseResults(Turn.draft(turn))
    turn.destroy()
    // Callers of the previous release check this result.
    return erases
  }
}

async function receiveEnding(turn: Turn, notice: Notice): Promise<unknown> {
  const draft = Turn.draft(turn)
  if (!(await recordEnding(draft, notice))) return undefined
  const { kind, rebalancer } = draft.silo
  const name = notice.owner?.method ?? ''
  const method = kind.methods.get(name)
  if (rebalancer.movesFor(draft.actor.partition, name) || method === undefined) throw missingMethod(name)
  return await method(turn, await kind.ownedPort(notice.kind, notice.name).endingOf(notice))
}

/** Runs the actor's earliest timer if it is due, and removes it or schedules its next repeat. */
async function fireTimer(turn: Turn, firing: Firing): Promise<unknown> {
  const draft = Turn.draft(turn)
  const timers = StoredTimers.of(draft)
  // This commit deletes the index key that led here, even if nothing is due. So write a new one.
  timers.reindex()
  const [timer] = await timers.list()
  const nowMs = draft.silo.world.clock.wallMs()
  if (timer === undefined || timer.atMs > nowMs) return undefined
  firing.timer = timer
  timers.replace(timer.name, nextRepeat(timer, nowMs))
  const method = draft.silo.kind.methods.get(timer.method)
  if (method === undefined) throw missingMethod(timer.method)
  const result: unknown = method(turn, copyOf('input', timer.input))
  if (isThenable(result) && firing.waits !== undefined) draft.silo.world.timers.immediate(firing.waits)
  return await result
}

/** Records a timer's failure: postpones it, so that it holds up no other timer, or makes it a dead letter. */
export async function timerFailed(turn: Turn, timer: ActorTimer, error: unknown): Promise<void> {
  const draft = Turn.draft(turn)
  const { silo, actor } = draft
  const timers = StoredTimers.of(draft)
  const { name, method, input } = timer
  timers.reindex()
  const current = (await timers.list()).find((each) => each.name === name)
  if (exactJson(current) !== exactJson(timer)) return
  const nowMs = silo.world.clock.wallMs()
  timers.replace(name, nextRepeat(timer, nowMs))
  if (isCancellation(error)) return
  const verdict = retryVerdict(silo.world, silo.kind.merged, timer, error)
  const { attempts, delayMs, refusedSinceMs } = verdict
  silo.logFailure("an actor's timer failed", error, { id: actor.id, timer: name }, verdict)
  if (delayMs !== undefined) {
    const atMs = Math.ceil(nowMs + delayMs)
    const postponedMs = (timer.postponedMs ?? 0) + atMs - timer.atMs
    return timers.replace(name, { ...timer, attempts, atMs, postponedMs, refusedSinceMs })
  }
  // A repeating timer goes on, so it keeps only its latest dead letter.
  const order =
    timer.everyMs === undefined
      ? silo.nextOrder(actor)
      : createHash('sha256').update(`${actor.id}\t${name}`).digest('hex').slice(0, 32)
  const record = jsonBytes(
    { id: actor.id, method, input, from: order, isTimer: true } satisfies MailRecord,
    valueDialects.internal,
  )
  const source = { actor: actor.id, type: 'timer', target: method, tray: 'mail' } as const
  const failure = { ...source, input, attempts, error }
  for (const entry of deadLetterEntries(silo, actor.partition.index, order, record, failure))
    draft.owner.change('a dead letter').put(...entry)
}

/** Skips to the next timer and runs it. Returns the time left to skip, or `undefined` at the end. */
async function skipTime(turn: Turn, ms: number): Promise<number | undefined> {
  const draft = Turn.draft(turn)
  const timers = StoredTimers.of(draft)
  const all = await timers.list()
  const waitMs = Math.max(0, Math.ceil((all[0]?.atMs ?? Infinity) - draft.silo.world.clock.wallMs()))
  for (const timer of all) timers.replace(timer.name, { ...timer, atMs: timer.atMs - Math.min(ms, waitMs) })
  if (waitMs > ms) return undefined
  await fireTimer(turn, {})
  return ms - waitMs
}

/** The first repeat after `nowMs` on the timer's original schedule, or `undefined` if it does not repeat. */
function nextRepeat(timer: ActorTimer, nowMs: number): ActorTimer | undefined {
  const { everyMs, postponedMs = 0 } = timer
  const atMs = timer.atMs - postponedMs
  if (everyMs === undefined) return undefined
  return {
    ...timer,
    attempts: undefined,
    postponedMs: undefined,
    refusedSinceMs: undefined,
    atMs: atMs + everyMs * (1 + Math.max(0, Math.floor((nowMs - atMs) / everyMs))),
  }
}
