import { AlthingError, invalidArgument, refusal } from '../../core/contracts/errors.ts'
import type { CallOptions, Store } from '../../core/contracts/store.ts'
import { readKeys } from '../../core/block/key-operations.ts'
import {
  defaultLayout,
  parseSnowflake,
  type SnowflakeLayout,
  type SnowflakeParts,
  snowflakeOf,
  snowflakeText,
} from '../../protocols/snowflake/layout.ts'
import { isUlid, isUuid, parseUuid, ulidTimeMs, type UuidParts } from './uuids.ts'
import { decodeHistory, decodeLayout, decodeMark, WorkerKeys } from './worker-records.ts'

/** The process that held a Snowflake ID's worker ID when the ID was generated. */
export interface IdHolder {
  /** The generator's `label`, which defaults to its host and process. */
  readonly label: string
  /** The inclusive lower bound on the timestamps of this holder's IDs, in Unix milliseconds. */
  readonly fromMs: number
  /** The exclusive upper bound on the timestamps of this holder's IDs, in Unix milliseconds. */
  readonly untilMs: number
  /** Whether this is the most recent holder of the worker ID. */
  readonly isLatest: boolean
}

/** The decoded fields of a Snowflake ID. */
export interface SnowflakeExplanation extends Omit<SnowflakeParts, 'time'> {
  readonly kind: 'snowflake'
  /** The ID as 19 digits, padded with zeros. */
  readonly text: string
  /** The ID's timestamp in Unix milliseconds. */
  readonly timeMs: number
  /** The bit layout and epoch of the IDs. */
  readonly layout: SnowflakeLayout
  /** The process that generated the ID. Absent without a store, or if the store has no record of it. */
  readonly holder?: IdHolder
}

/** The decoded fields of a UUID. */
export interface UuidExplanation extends UuidParts {
  readonly kind: 'uuid'
}

/** The decoded fields of a ULID. */
export interface UlidExplanation {
  readonly kind: 'ulid'
  /** The ID's timestamp in Unix milliseconds. */
  readonly timeMs: number
}

/** A decoded Snowflake ID, UUID or ULID. Check `kind` to tell which. */
export type IdExplanation = SnowflakeExplanation | UuidExplanation | UlidExplanation

/** Decodes a Snowflake ID, UUID or ULID without a store. Throws `invalid-argument` for anything else. */
export function explainId(id: bigint | string, layout: SnowflakeLayout = defaultLayout): IdExplanation {
  if (typeof id === 'string' && isUuid(id)) return { kind: 'uuid', ...parseUuid(id) }
  if (typeof id === 'string' && isUlid(id)) return { kind: 'ulid', timeMs: ulidTimeMs(id) }
  const isNumber = typeof id === 'bigint' || (typeof id === 'string' && /^\d{1,19}$/.test(id))
  if (!isNumber)
    throw invalidArgument('id', id, 'a snowflake (up to 19 digits), a UUID, or a ULID (26 characters)')
  const { time, ...rest } = parseSnowflake(id, layout)
  return {
    kind: 'snowflake',
    text: snowflakeText(snowflakeOf(id)),
    timeMs: layout.epochMs + time,
    ...rest,
    layout,
  }
}

/** Like {@link explainId}, but reads the namespace's layout and the worker ID's holder at the time from the store. */
export async function explainIdIn(
  store: Store,
  namespace: string,
  id: bigint | string,
  options?: CallOptions,
): Promise<IdExplanation> {
  const keys = new WorkerKeys(namespace)
  const storedLayout = (await store.range({ key: keys.layout }, options)).kvs[0]
  const explanation = explainId(id, storedLayout === undefined ? defaultLayout : decodeLayout(storedLayout))
  if (explanation.kind !== 'snowflake') return explanation
  const holder = await holderOf(store, keys, explanation, options)
  return holder === undefined ? explanation : { ...explanation, holder }
}

async function holderOf(
  store: Store,
  keys: WorkerKeys,
  { datacentre, worker, timeMs, layout }: SnowflakeExplanation,
  options?: CallOptions,
): Promise<IdHolder | undefined> {
  const wanted = [keys.history(datacentre, worker), keys.mark(datacentre, worker)]
  const [history, mark] = await readKeys(store, wanted, options)
  if (mark === undefined) return undefined
  const until = decodeMark(mark).until
  const time = timeMs - layout.epochMs
  const tenures = decodeHistory(history)
  const index = tenures.findLastIndex((tenure) => tenure.from <= time && time < (tenure.until ?? until))
  const found = tenures[index]
  if (found === undefined) return undefined
  return {
    label: found.label,
    fromMs: layout.epochMs + found.from,
    untilMs: layout.epochMs + (found.until ?? until),
    isLatest: index === tenures.length - 1,
  }
}

export function layoutConflict(
  namespace: string,
  kept: SnowflakeLayout,
  wanted: SnowflakeLayout,
): AlthingError {
  return refusal(
    'conflict',
    `namespace '${namespace}' has the layout ${JSON.stringify(kept)}, not ${JSON.stringify(wanted)}; mixing layouts could produce duplicate IDs`,
    { namespace, kept, wanted },
  )
}
