import { expect, test } from 'vitest'
import { decodeLoggedCommand, encodeBulkTxn } from './bulk-txn.ts'
import { decodeCommand } from './codec.ts'

const stored = Buffer.from('0301030001680702010161010900000201620000', 'hex')

test('a stored bulk transaction keeps its form, and is no command of a client', () => {
  const compare = [{ target: 'modRevision', key: 'h', op: '=', value: 7 }] as const
  const then = [
    { op: 'put', key: 'a', value: Uint8Array.of(9) },
    { op: 'delete', key: 'b' },
  ] as const
  expect(decodeLoggedCommand(stored)).toMatchObject({ compare, then, isBulk: true })
  expect(encodeBulkTxn(compare, then)).toEqual(stored)
  expect(() => decodeCommand(stored)).toThrow('has format 3')
})
