import { expect, test } from 'vitest'
import type { Request } from '../actor-parts.ts'
import { outcomeName, recordedAnswer } from './outcomes.ts'
import { readRecord, Receipts } from './receipts.ts'

test('outcomes open in their first stored format', () => {
  const receipts = new Receipts()
  const record = '3\t=caller.1\t!{"name":"RangeError","message":"no"}\n3\t=caller.2\ttrue\n3\t=caller.3\t\n'
  readRecord(Buffer.from(record), new Map([[3, receipts]]))
  const requests = [1, 2, 3].map((number) => ({ serial: () => `caller.${number}` }) as Request)
  expect(
    requests.map((each) => recordedAnswer(each, receipts.get(outcomeName(each)) as string)),
  ).toMatchObject([
    { isThrown: true, value: { name: 'RangeError', message: 'no' } },
    { isThrown: false, value: true },
    { isThrown: false, value: undefined },
  ])
})
