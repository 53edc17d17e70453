import { type ByteString, prefixRange, type KeySpan } from '../../core/base/bytes.ts'
import { objectFromBytes, jsonBytes } from '../../core/base/json-bytes.ts'
import { refusal } from '../../core/contracts/errors.ts'
import type { KeyValue, Operation } from '../../core/contracts/store.ts'
import { keySegment, nameOfSegment } from '../../core/block/names.ts'
import type { CronChange, CronState } from './cron-state.ts'
import type { CronPending, CronRecord } from './cron-types.ts'

/**
 * Cron's keys:
 * - `/althing/cron/schedules/NAME`: the {@link CronState}.
 * - `/althing/cron/runs/NAME/ID.ATTEMPT`: a run in flight, on a lease. Its create revision is the fencing token.
 * - `/althing/cron/clocks/ID`: an instance and its clock, on a lease.
 * - `/althing/cron/declared/ID`: the schedules in that instance's code, on a lease.
 * - `/althing/cron-history/NAME/NUMBER`: the latest history records.
 */
export const cronRange = prefixRange('/althing/cron/')
export const schedulesPrefix: ByteString = '/althing/cron/schedules/'
export const clocksPrefix: ByteString = '/althing/cron/clocks/'
export const declaredPrefix: ByteString = '/althing/cron/declared/'

export function scheduleKey(name: string): ByteString {
  return schedulesPrefix + keySegment('name', name)
}

export function scheduleNameOf(key: ByteString): string {
  return nameOfSegment(key.slice(schedulesPrefix.length))
}

export function runKey(name: string, { id, attempt }: Pick<CronPending, 'id' | 'attempt'>): ByteString {
  return `/althing/cron/runs/${keySegment('name', name)}/${id}.${attempt}`
}

export function historyRange(name: string): KeySpan {
  return prefixRange(`/althing/cron-history/${keySegment('name', name)}/`)
}

/** The writes that store a change: the new state and history records. Records beyond `historyMax` are deleted. */
export function changeOperations(name: string, change: CronChange): Operation[] {
  const { state, records } = change
  const { key: prefix } = historyRange(name)
  const recordKey = (number: number): ByteString => prefix + String(number).padStart(16, '0')
  const operations: Operation[] = [{ op: 'put', key: scheduleKey(name), value: jsonBytes(state) }]
  if (records.length === 0) return operations
  const firstKept = state.records - state.definition.historyMax
  if (firstKept > 0) operations.push({ op: 'delete', key: prefix, end: recordKey(firstKept) })
  const first = state.records - records.length
  for (const [index, record] of records.entries()) {
    const number = first + index
    if (number >= firstKept) operations.push({ op: 'put', key: recordKey(number), value: jsonBytes(record) })
  }
  return operations
}

export function decodeState({ key, value }: KeyValue): CronState {
  const state = objectFromBytes(value) as Partial<CronState> | undefined
  const isState =
    typeof state?.definition === 'object' &&
    typeof state.decidedUntilMs === 'number' &&
    Array.isArray(state.waiting) &&
    Array.isArray(state.running)
  if (isState) return state as CronState
  throw refusal('corrupt', `${key} does not contain a valid schedule state`, { key })
}

/** Returns `undefined` for a value that is not a history record. */
export function decodeRecord({ value }: KeyValue): CronRecord | undefined {
  const record = objectFromBytes(value) as Partial<CronRecord> | undefined
  return typeof record?.id === 'string' && typeof record.outcome === 'string'
    ? (record as CronRecord)
    : undefined
}
