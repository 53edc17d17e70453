// The settings that running processes state for a queue, and the limits that follow from them.
//
//   members/WORKER              a worker's, in its record
//   member-options/HASH/ID      a producer's, on its lease
//   member-options/HASH         the same without a lease: it holds until the jobs that were added under it have ended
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

/** A producer's key, or the same fields in a worker's record. */
interface StatementRecord {
  readonly program: string
  readonly stated?: StatedSettings | undefined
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
  /** Gets those of all workers, oldest first, before the first claim and after each change. */
  see(statements: { readonly program: string; readonly options: object }[]): void
}

const slower = (a: Rate, b: Rate): Rate => (a.max / a.perMs < b.max / b.perMs ? a : b)

/** The side that may delay a job or keep it longer, but never repeats, reorders or forgets one. */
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

const decoded = new WeakMap<KeyValue, StoredStatement>()

/** The two kinds of keys are neighbors, so one watch follows both. */
export function statementRange(keys: QueueKeys): KeySpan {
  return { ...keys.range('members'), key: keys.of('member-options', '') }
}

/** Oldest first. */
export function statementsIn(keys: QueueKeys, kvs: Iterable<KeyValue>): StoredStatement[] {
  return byCreation([...kvs]).map((kv) => {
    const known = decoded.get(kv)
    if (known !== undefined) return known
    const {
      program,
      settings,
      stated = statedByOlderWorker(settings),
      untilMs = 0,
      workflow,
    } = recordIn<StatementRecord>(kv)
    const kind = kv.key.startsWith(keys.of('members', '')) ? 'worker' : kv.lease === 0 ? 'left' : 'producer'
    const statement = { program, options: stated, kv, kind, untilMs, workflow } as const
    decoded.set(kv, statement)
    return statement
  })
}

/** A producer that has left only fills in what no running process states. */
export function mergedSettings(statements: readonly StoredStatement[]) {
  const merged = (isLeft: boolean) =>
    mergeStated(
      statements.filter(({ kind }) => (kind === 'left') === isLeft),
      safer,
    )
  const { options, conflicts } = merged(false)
  return { stated: { ...merged(true).options, ...options }, conflicts }
}

/** Reads the status first. A statement is stored before its limits, so no limit is seen without its statement. */
export async function readStatements(link: QueueLink, call: CallOptions) {
  const status = await link.status(call)
  const { kvs } = await readWholeRange(link.store, statementRange(link.keys), call)
  return { status, statements: statementsIn(link.keys, kvs) }
}

/** The change that gives the queue the stated limits, unless it has them. Of its other limits, `mayLift` go. */
export function limitsChange(
  status: QueueStatus,
  stated: StatedSettings,
  mayLift: (name: string) => boolean = () => false,
): QueueChange | undefined {
  const others = Object.entries(statedLimits(limitsInCode(status))).filter(([name]) => !mayLift(name))
  const { limits = {}, meta } = configuration(
    limitsFrom({ ...Object.fromEntries(others), ...stated }),
    status.meta,
  )
  const isRecorded = Object.entries(meta ?? {}).every(([name, text]) => (status.meta[name] ?? null) === text)
  return isRecorded && isSame(limits, status.limits) ? undefined : { limits, meta }
}

function isSame(a: QueueLimits, b: QueueLimits): boolean {
  return isDeepStrictEqual(statedLimits(a), statedLimits(b))
}
