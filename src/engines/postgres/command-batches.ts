import { storeLimits } from '../../core/contracts/store.ts'
import type { Random } from '../../core/contracts/world.ts'
import type { Batches } from '../polling/server.ts'
import { ClientSession } from './client-session.ts'
import { type Command, isPut, jsonOf, sizeOf, type TxnReplyJson } from './command-json.ts'
import type { Row } from './library.ts'
import type { Place } from './place.ts'
import { plainTxnValues } from './plain-txn-values.ts'
import type { Statement } from './postgres-connection.ts'
import { mayHaveCommitted } from './postgres-errors.ts'
import type { SchemaFeatures } from './schema-features.ts'

/**
 * Turns each batch of a client's writes into one statement, with a number by which the server recognises a retry. A
 * batch of only simple puts goes to `sql/putting.ts`, a lone transaction on single keys to `sql/plain-txn.ts`, and
 * any other batch to `sql/applying.ts`. Refusals come back as ordinary replies.
 */
export function commandBatches(
  { schema }: Place,
  random: Random,
  { hasPlainTxn = false, sharesSyncs = false }: SchemaFeatures,
): Batches<Command, object, Statement, readonly Row[]> {
  const session = new ClientSession(random)
  /** Returns a builder for calls of `routine`. `parameters` follow the client's id and the batch's number. */
  const callBuilder = (label: string, routine: string, parameters: string) => {
    // The parameter after the id, the number and `parameters` is the client's former id.
    const retired = `$${parameters.split(',').length + 3}`
    const name = `althing_${label}${sharesSyncs ? '+' : '_'}${schema}`
    const text = sharesSyncs
      ? `call ${schema}.late_${routine}($1, $2, ${parameters}, ${retired}, null)`
      : `select ${schema}.apply_${routine}($1, $2, ${parameters})::text as reply`
    return (...values: unknown[]): Statement =>
      sharesSyncs
        ? { name, text, values: [session.id, ...values, session.retired], commitsMidway: mayHaveCommitted }
        : { name, text, values: [session.id, ...values] }
  }
  const apply = callBuilder('batch', 'batch', '$3, $4')
  const applyPlain = callBuilder('plain', 'plain_txn', '$3, $4, $5, $6, $7, $8, $9, $10, $11')
  const putOne = callBuilder('one', 'puts', 'array[$3::bytea], array[$4::bytea]')
  const putMany = callBuilder('many', 'puts', '$3, $4')
  return {
    bytesOf: sizeOf,
    callOf: (commands, number, isRepeat) => {
      session.sending()
      const only = commands.length === 1 ? commands[0] : undefined
      if (only !== undefined && isPut(only)) return putOne(number, only.key, only.value)
      if (commands.every(isPut)) {
        const keys = commands.map(({ key }) => key)
        const values = commands.map(({ value }) => value)
        return putMany(number, keys, values)
      }
      const plain = hasPlainTxn && !isRepeat && typeof only === 'object' ? plainTxnValues(only) : undefined
      if (plain !== undefined) return applyPlain(number, ...plain)
      return apply(number, `[${commands.map(jsonOf).join(',')}]`, storeLimits.rangeReplyBytesMax)
    },
    repliesOf: ([row], commands) => {
      if (sharesSyncs) session.answered()
      const reply = JSON.parse(row?.reply as string) as number | readonly object[]
      return typeof reply === 'number' ? repliesOfPuts(reply, commands.length) : reply
    },
  }
}

function repliesOfPuts(first: number, count: number): readonly TxnReplyJson[] {
  const replies: TxnReplyJson[] = []
  for (let i = 0; i < count; i++) replies.push({ revision: first + i, succeeded: true, replies: [{}] })
  return replies
}
