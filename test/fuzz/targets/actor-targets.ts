import { isRequest } from '../../../src/blocks/actors/hosting/host-port.ts'
import { fingerprintOf, readSummary } from '../../../src/blocks/actors/receipts/receipt-summary.ts'
import { readRecord, receiptLine, Receipts } from '../../../src/blocks/actors/receipts/receipts.ts'
import { Channel, errorJson, errorOfWire } from '../../../src/blocks/actors/wire.ts'
import { refusal } from '../../../src/core/contracts/errors.ts'
import type { FuzzTarget } from '../fuzz-target.ts'

/** What callers and hosts of actors read of each other, and what a host reads of its predecessor. */
export function actorTargets(): FuzzTarget[] {
  const channel = new Channel(undefined as never, undefined as never, 'host', undefined)
  const errors = [refusal('conflict', 'taken', { by: 1 }), Object.assign(new RangeError('no'), { code: 'E' })]
  const frames = [
    '[[1,0,7,"a","add","k",0,1000,0,{"by":1}]]',
    ...errors.map((each) => `[[1,1,${errorJson(each)}]]`),
  ]
  const readFrame = (input: Buffer): string => {
    const messages = channel.read(input)
    if (messages === undefined) return 'refused'
    if (messages.every(isRequest)) return 'accepted requests'
    return messages.every(([, , value]) => errorOfWire(value) instanceof Error)
      ? 'accepted replies'
      : 'no error'
  }
  const readReceipts = (input: Buffer): string => {
    const receipts = new Receipts()
    readRecord(input, new Map([[12, receipts]]))
    return receipts.get('a.1') === undefined ? 'absent' : 'accepted'
  }
  const record = receiptLine(3, 'b.2', '') + receiptLine(12, 'a.1', '{"größe":1}')
  const matchSummary = (value: Buffer): string => {
    const summary = readSummary('r/', { key: 'r/-a/1/00000000001', value })
    return summary === undefined ? 'refused' : `accepted ${summary.mayHave(fingerprintOf('a.1'))}`
  }
  const summaries = [0, 255].map((byte) =>
    Buffer.from(`00000000075 ${Buffer.alloc(32, byte).toString('base64')}`),
  )
  const like = { area: 'wire', share: 1, maxInputBytes: 400 } as const
  return [
    { ...like, name: 'actor-frame', seeds: frames.map((frame) => Buffer.from(frame)), run: readFrame },
    { ...like, name: 'actor-receipts', seeds: [Buffer.from(record)], run: readReceipts },
    { ...like, name: 'actor-receipt-summary', seeds: summaries, run: matchSummary },
  ]
}
