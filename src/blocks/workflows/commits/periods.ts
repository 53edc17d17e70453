// An id names a thing, and a run is one period of its life (docs/design/workflow-repair.md#how-long-runs-are-kept).
// An earlier run is stored like the reply to an update: every store keeps, expires, erases and migrates those.
//
//   period-DIGEST-RUN-0: "COUNT TEXT"   period-DIGEST-RUN-1: "TEXT"   ...      together, its record as JSON
import { digestOf } from '../../../core/block/digest.ts'
import { refusal } from '../../../core/contracts/errors.ts'
import { isStoreFull } from '../../../core/contracts/store-reserve.ts'
import type { CallOptions, Fence } from '../../../core/contracts/store.ts'
import type { World } from '../../../core/contracts/world.ts'
import { placeholderJson } from '../../../core/encryption/encryption.ts'
import { retentionAfter } from '../model/retention.ts'
import {
  derivedIdentity,
  runNumberOf,
  type RunRecord,
  stepNonceOf,
  updated,
  versionOf,
} from '../model/run-record.ts'
import type { RunChange, RunCommit, RunHead, RunStore } from '../storage/run-store.ts'
import { successorOf } from './run-start.ts'
import { type FlatRun, fromFlatRun, toFlatRun } from '../model/flat-run.ts'

/** The length of one part of a stored period. That is at most 288 KiB once it is encoded. */
const partChars = 96 * 1024
const readsAtOnce = 32

const idOf = (path: string, run: number, part: number): string => `period-${digestOf(path)}-${run}-${part}`

/** The run that follows a `continueAsNew`. It has the newest `version`, whose schema must check an older one's input. */
export function nextPeriodOf(world: World, record: RunRecord, text: string, version?: number): RunRecord {
  const period = { number: runNumberOf(record) + 1, atMs: world.clock.wallMs() }
  const next = successorOf(world, record)
  // A restored run derives the same keys again. The seed also outlasts a resume or restart.
  const seed = record.identity.seed ?? stepNonceOf(record)
  const nonce = digestOf([seed.split('-')[0], period.number]).slice(0, next.identity.nonce.length)
  const identity = { period, ...derivedIdentity(nonce, seed) }
  const input =
    (version ?? 1) === versionOf(record) ? { text } : ({ text, isRaw: true, isUnchecked: undefined } as const)
  return updated({ ...next, code: { version } }, { identity, input, retention: retentionAfter(record) })
}

/**
 * Keeps an ended run readable: stores all but its first part, and returns the change that stores the first. If the
 * store is full it keeps nothing, so that the next run can still start.
 */
export async function keepPeriod(
  runs: RunStore,
  { path, record }: RunHead,
  fence?: Fence,
  options?: CallOptions,
): Promise<RunChange[]> {
  const text = JSON.stringify(toFlatRun(record))
  const untilMs = (record.status.endMs ?? 0) + record.retention.keepMs
  const count = Math.ceil(text.length / partChars)
  const changeOf = (part: number): RunChange => {
    const value = (part === 0 ? `${count} ` : '') + text.slice(part * partChars, (part + 1) * partChars)
    return { do: 'reply', id: idOf(path, runNumberOf(record), part), reply: { value }, untilMs }
  }
  try {
    for (let part = 1; part < count; part++)
      if (!(await runs.commit({ changes: [changeOf(part)], fence }, options))) return []
  } catch (error) {
    if (isStoreFull(error)) return []
    throw error
  }
  return [changeOf(0)]
}

/** Opens `record` in place of an ended run, which stays readable. */
export async function startAfter(
  runs: RunStore,
  ended: RunHead,
  record: RunRecord,
  options?: CallOptions,
): Promise<RunCommit> {
  const { path } = ended
  const whole = await runs.load(ended, options)
  const period = { number: runNumberOf(ended.record) + 1, atMs: record.timing.startMs }
  return {
    expect: [
      { is: 'not-open', path },
      { is: 'unchanged', run: ended },
    ],
    changes: [
      { do: 'start', path, record: updated(record, { identity: { period } }), replacesEnded: true },
      ...(whole === undefined ? [] : await keepPeriod(runs, whole, undefined, options)),
    ],
  }
}

/** Reads an earlier run of an id by its number. Returns `undefined` if that run is not kept. */
export async function readPeriod(runs: RunStore, path: string, run: number): Promise<RunRecord | undefined> {
  const first = (await runs.reply(idOf(path, run, 0)))?.value
  if (first === undefined) return undefined
  if (first === placeholderJson)
    throw refusal('permission-denied', 'an earlier run is encrypted as a whole, so reading it needs the key')
  let text = first.slice(first.indexOf(' ') + 1)
  for (let part = 1; part < Number.parseInt(first, 10); part++) {
    const value = (await runs.reply(idOf(path, run, part)))?.value
    if (value === undefined) return undefined
    text += value
  }
  return fromFlatRun(JSON.parse(text) as FlatRun)
}

/** Yields the numbers of an id's kept runs. Some may exceed `current`, if the id expired once and began again at 1. */
export async function* keptPeriods(runs: RunStore, path: string, current: number): AsyncGenerator<number> {
  for (let from = 1, hasMore = true; hasMore; from += readsAtOnce) {
    const numbers = Array.from({ length: readsAtOnce }, (_, i) => from + i)
    const found = await Promise.all(
      numbers.map(async (run) => ((await runs.reply(idOf(path, run, 0))) ? [run] : [])),
    )
    yield* found.flat()
    hasMore = found.flat().length > 0 || from + readsAtOnce < current
  }
}

/** Deletes the last part first, so that a repeat after a crash finds the rest. */
export async function erasePeriod(
  runs: RunStore,
  path: string,
  run: number,
  options: CallOptions,
): Promise<void> {
  let count = 1
  while ((await runs.reply(idOf(path, run, count))) !== undefined) count += 1
  while (count-- > 0)
    await runs.commit({ changes: [{ do: 'erase-reply', id: idOf(path, run, count) }] }, options)
}
