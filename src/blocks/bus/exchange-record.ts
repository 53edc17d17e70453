import { jsonBytes, objectFromBytes } from '../../core/base/json-bytes.ts'
import { AlthingError, refusal } from '../../core/contracts/errors.ts'
import type { CallOptions, KeyValue, Store } from '../../core/contracts/store.ts'
import { compareAndWrite } from '../../core/block/compare-and-write.ts'
import { exchangeKey } from './bus-keys.ts'
import { type Binding, type ExchangeKind, exchangeKinds } from './routes.ts'

/** An exchange's stored record. It exists only while some queue is bound to the exchange. */
export interface ExchangeRecord {
  readonly kind: ExchangeKind
  readonly bindings: readonly Binding[]
}

const maxBindings = 1_000
/** Limited, because all jobs of a message go into one transaction. */
const maxQueues = 32

/** Parses the record, if there is one. Throws `corrupt`, or `conflict` if the exchange is of another kind. */
export function exchangeIn(
  kv: KeyValue | undefined,
  name: string,
  kind?: ExchangeKind,
): ExchangeRecord | undefined {
  if (kv === undefined) return undefined
  const record = objectFromBytes<ExchangeRecord>(kv.value)
  if (!exchangeKinds.includes(record?.kind as ExchangeKind) || !Array.isArray(record?.bindings))
    throw new AlthingError('corrupt', `the bindings of exchange ${name} are stored in a malformed record`)
  if (kind !== undefined && record.kind !== kind)
    throw refusal('conflict', `exchange ${name} is of kind ${record.kind}, not ${kind}`, {
      kind: record.kind,
    })
  return record as ExchangeRecord
}

/** Adds or removes bindings. Resolves with false if nothing changed. Every later publish sees the change. */
export async function changeBindings(
  store: Store,
  name: string,
  kind: ExchangeKind,
  change: (bindings: readonly Binding[]) => readonly Binding[],
  options: CallOptions = {},
): Promise<boolean> {
  const key = exchangeKey(name)
  const { result } = await compareAndWrite(
    store,
    key,
    (found) => {
      const before = exchangeIn(found, name, kind)?.bindings ?? []
      const bindings = change(before)
      if (bindings.length === before.length) return { result: false }
      checkSize(name, bindings)
      if (bindings.length === 0) return { write: { op: 'delete', key }, result: true }
      const record: ExchangeRecord = { kind, bindings }
      return { write: { op: 'put', key, value: jsonBytes(record) }, result: true }
    },
    options,
  )
  return result
}

function checkSize(name: string, bindings: readonly Binding[]): void {
  const check = (what: string, count: number, limit: number): void => {
    const message = `exchange ${name} would have ${count} ${what}, but at most ${limit} are allowed`
    if (count > limit) throw refusal('too-large', message, { limit })
  }
  check('bindings', bindings.length, maxBindings)
  check('queues', new Set(bindings.map(({ queue }) => queue)).size, maxQueues)
}
