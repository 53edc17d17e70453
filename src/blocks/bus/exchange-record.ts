import { jsonBytes, objectFromBytes } from '../../core/base/json-bytes.ts'
import { AlthingError, refusal } from '../../core/contracts/errors.ts'
import type { CallOptions, KeyValue, Store } from '../../core/contracts/store.ts'
import { compareAndWrite } from '../../core/block/compare-and-write.ts'
import { exchangeKey } from './bus-keys.ts'
import { type Binding, type ExchangeKind, exchangeKinds } from './routes.ts'

/** An exchange as it is in the store: there while something is bound to it. */
export interface ExchangeRecord {
  readonly kind: ExchangeKind
  readonly bindings: readonly Binding[]
}

const maxBindings = 1_000
/** The jobs of a message go into one transaction. */
const maxQueues = 32

/** `undefined` where there is none. Throws `corrupt`, and `conflict` where it is of another kind. */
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

/** Resolves with false where all stays as it is. Everybody who publishes from now on knows of the change. */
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
  const queues = new Set(bindings.map(({ queue }) => queue)).size
  for (const [what, count, limit] of [
    ['bindings', bindings.length, maxBindings],
    ['queues', queues, maxQueues],
  ] as const)
    if (count > limit)
      throw refusal(
        'too-large',
        `exchange ${name} would have ${count} ${what}, but at most ${limit} are allowed`,
        {
          limit,
        },
      )
}
