import { storeLimits } from '../../core/contracts/store.ts'
import type { Random } from '../../core/contracts/world.ts'
import type { Batches } from '../polling/server.ts'
import { type Command, isPut, jsonOf, type Put, sizeOf, type TxnReplyJson } from './command-json.ts'
import type { Row } from './library.ts'
import type { Place } from './place.ts'
import { plainTxnValues } from './plain-txn-values.ts'
import type { Statement } from './postgres-connection.ts'

/**
 * Commands of one client, one statement at a time, each with the number by which the server knows a repeat of it. The replies are those of the server, refusals too. A batch of nothing but lone puts
 * goes to a function that is made for them (`sql/putting.ts`), a lone transaction on single keys to `sql/plain-txn.ts`, and any other one to `apply_batch` (`sql/applying.ts`).
 */
export function commandBatches(
  { schema }: Place,
  random: Random,
  hasPlainTxn: boolean,
): Batches<Command, object, Statement, readonly Row[]> {
  const client = uuidOf(random.bytes(16))
  const apply = `select ${schema}.apply_batch($1, $2, $3, $4) as reply`
  const applyPlain = `select ${schema}.apply_plain_txn($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11) as reply`
  const putOne = `select ${schema}.apply_puts($1, $2, array[$3::bytea], array[$4::bytea]) as first`
  const putMany = `select ${schema}.apply_puts($1, $2, $3, $4) as first`
  const putStatement = (puts: readonly Put[], number: number): Statement => {
    const [first] = puts as readonly [Put]
    if (puts.length === 1)
      return { name: `althing_put_${schema}`, text: putOne, values: [client, number, first.key, first.value] }
    const keys = puts.map(({ key }) => key)
    const values = puts.map(({ value }) => value)
    return { name: `althing_puts_${schema}`, text: putMany, values: [client, number, keys, values] }
  }
  return {
    bytesOf: sizeOf,
    callOf: (commands, number, isRepeat) => {
      const puts = commands.filter(isPut)
      if (puts.length === commands.length) return putStatement(puts, number)
      const mayBePlain = hasPlainTxn && !isRepeat && commands.length === 1
      const [only] = commands
      const plain = mayBePlain && typeof only === 'object' && !isPut(only) ? plainTxnValues(only) : undefined
      if (plain !== undefined)
        return { name: `althing_txn_${schema}`, text: applyPlain, values: [client, number, ...plain] }
      const json = `[${commands.map(jsonOf).join(',')}]`
      const values = [client, number, json, storeLimits.rangeReplyBytesMax]
      return { name: `althing_apply_${schema}`, text: apply, values }
    },
    repliesOf: ([row], commands) =>
      typeof row?.first === 'number'
        ? repliesOfPuts(row.first, commands.length)
        : (row?.reply as readonly object[]),
  }
}

function repliesOfPuts(first: number, count: number): readonly TxnReplyJson[] {
  const replies: TxnReplyJson[] = []
  for (let i = 0; i < count; i++) replies.push({ revision: first + i, succeeded: true, replies: [{}] })
  return replies
}

export function uuidOf(bytes: Uint8Array): string {
  const hex = Buffer.from(bytes).toString('hex')
  return hex.replace(/^(.{8})(.{4})(.{4})(.{4})(.{12})$/, '$1-$2-$3-$4-$5')
}
