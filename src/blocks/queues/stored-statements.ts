// Each process stores the queue options that it has set as a statement. This file merges the statements, and derives
// the queue's limits from them. Their keys are:
//
// - `members/WORKER`: a worker's statement, in its record.
// - `member-options/HASH/ID`: a producer's statement, on its lease.
// - `member-options/HASH`: a copy without a lease (kind `left`), which holds until the jobs added under it have
//   ended.
import { isDeepStrictEqual } from 'node:util'
import type { KeySpan } from '../../core/base/bytes.ts'
import { recordIn } from '../../core/block/key-operations.ts'
import { byCreation, readWholeRange } from '../../core/block/range-pages.ts'
import { mergeStated, type SaferValues, type Statement } from '../../core/block/stated-options.ts'
import type { QueueChange, QueueLimits, QueueStatus, Rate } from '../../core/contracts/job-store.ts'
import type { CallOptions, KeyValue } from '../../core/contracts/store.ts'
import { statedByOlderWorker } from './migrations/worker-settings.ts'
import type { QueueKeys } from './queue-keys.ts'
import type { QueueLink } from './queue-link.ts'
import { configuration, limitsInCode } from './queue-rates.ts'
import { limitsFrom, type QueueSettings, type StatedSettings, statedLimits } from './queue-settings.ts'

/** The value of a producer's key, or the same fields in a worker's record. */
interface StatementRecord {
  readonly program: string
  readonly stated?: StatedSettings | undefined
  /** An older worker stores all settings instead, with their defaults. */
  readonly settings?: QueueSettings | undefined
  /** See {@link CoStatement}. */
  readonly workflow?: object | undefined
  /** A serverless producer has no lease, and counts as running until then, in Unix milliseconds. */
  readonly untilMs?: number | undefined
}

export interface StoredStatement extends Statement<StatedSettings> {
  readonly kv: KeyValue
  readonly kind: 'worker' | 'producer' | 'left'
  readonly untilMs: number
  readonly workflow: object | undefined
}

/** An option of `queue.process`, for a workflow whose options travel in the records of its queue's workers. */
export const coStatement = Symbol('althing.coStatement')

export interface CoStatement {
  own(): object | undefined
  /** Gets the options of all workers, oldest first, before the first claim and after each change. */
  see(statements: { readonly program: string; readonly options: object }[]): void
}

const slower = (a: Rate, b: Rate): Rate => (a.max / a.perMs < b.max / b.perMs ? a : b)

/** In a conflict, the value wins that may delay a job or keep it longer, but never repeats, reorders or drops it. */
const safer: SaferValues<StatedSettings> = {
  concurrency: Math.min,
  rate: slower,
  'perKey.concurrency': Math.min,
  'perKey.rate': slower,
  attempts: Math.min,
  keepFor: Math.max,
  'results.max': Math.max,
  'results.data': (a, b) => a && b,
}

/** Only a cache: a watch passes the store's same key-value objects again after each change. */
const decoded = new WeakMap<KeyValue, StoredStatement>()

/** The two kinds of keys are neighbors, so one watch follows both. */
export function statementRange(keys: QueueKeys): KeySpan {
  return { ...keys.range('members'), key: keys.of('member-options', '') }
}

/** Decodes the statements, oldest first. */
export function statementsIn(keys: QueueKeys, kvs: Iterable<KeyValue>): StoredStatement[] {
  return byCreation([...kvs]).map((kv) => {
    const known = decoded.get(kv)
    if (known !== undefined) return known
    const record = recordIn<StatementRecord>(kv)
    const { program, stated = statedByOlderWorker(record.settings), untilMs = 0, workflow } = record
    const producerKind = kv.lease === 0 ? 'left' : 'producer'
    const kind = kv.key.startsWith(keys.of('members', '')) ? 'worker' : producerKind
    const statement = { program, options: stated, kv, kind, untilMs, workflow } as const
    decoded.set(kv, statement)
    return statement
  })
}

/** Merges the statements. A producer that has left only fills in options that no running process states. */
export function mergedSettings(statements: readonly StoredStatement[]) {
  const running = statements.filter(({ kind }) => kind !== 'left')
  const left = statements.filter(({ kind }) => kind === 'left')
  const { options, conflicts } = mergeStated(running, safer)
  return { stated: { ...mergeStated(left, safer).options, ...options }, conflicts }
}

/** Reads the status first. A statement is stored before its limits, so no limit is seen without its statement. */
export async function readStatements(link: QueueLink, call: CallOptions) {
  const status = await link.status(call)
  const { kvs } = await readWholeRange(link.store, statementRange(link.keys), call)
  return { status, statements: statementsIn(link.keys, kvs) }
}

/** Returns the change that gives the queue the stated limits, if it lacks them. Other limits stay, unless `mayLift`. */
export function limitsChange(
  status: QueueStatus,
  stated: StatedSettings,
  mayLift: (name: string) => boolean = () => false,
): QueueChange | undefined {
  const keptLimits = Object.entries(statedLimits(limitsInCode(status))).filter(([name]) => !mayLift(name))
  const inCode = limitsFrom({ ...Object.fromEntries(keptLimits), ...stated })
  const { limits = {}, meta } = configuration(inCode, status.meta)
  const isMetaCurrent = Object.entries(meta ?? {}).every(
    ([name, text]) => (status.meta[name] ?? null) === text,
  )
  return isMetaCurrent && isSame(limits, status.limits) ? undefined : { limits, meta }
}

function isSame(a: QueueLimits, b: QueueLimits): boolean {
  return isDeepStrictEqual(statedLimits(a), statedLimits(b))
}
