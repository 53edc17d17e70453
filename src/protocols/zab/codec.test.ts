import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { encodeConfiguration } from '../raft/configuration.ts'
import type { Entry } from '../raft/types.ts'
import { decodeFrame, encodeFrame, frameKinds } from './codec.ts'
import { Ensemble } from './ensemble.test-support.ts'
import type { Frame } from './packets.ts'

const head = { session: 2 ** 40, sequence: 300 }
const credentials = { currentEpoch: 3, lastZxid: { term: 4, index: 500 } }
const entries: Entry[] = [
  { index: 7, term: 1, kind: 'command', data: Uint8Array.of(1, 2) },
  { index: 8, term: 2, kind: 'empty', data: new Uint8Array(0) },
  { index: 9, term: 2, kind: 'configuration', data: Uint8Array.from(encodeConfiguration({ voters: [1] })) },
]
const frames: Frame[] = [
  { kind: 'NOTIFICATION', state: 'heir', vote: 2, ...credentials },
  { kind: 'CEPOCH', nonce: 5 },
  { kind: 'NEWEPOCH', nonce: 5, session: 6 },
  { kind: 'CLOSE', session: 6 },
  { kind: 'ACKEPOCH', ...head, ...credentials, isPromise: true, epochEnds: [credentials.lastZxid] },
  { kind: 'PROPOSE', ...head, committed: 6, entries },
  ...(['DIFF', 'SNAP', 'NEWLEADER', 'HANDOVER'] as const).map((kind) => ({ kind, ...head })),
  ...(['TRUNC', 'ACK-LD', 'COMMIT-LD', 'ACK', 'COMMIT'] as const).map((kind) => ({
    kind,
    ...head,
    index: 9,
  })),
  ...(['PING', 'PONG'] as const).map((kind) => ({ kind, ...head, round: 11 })),
]

test.each(frameKinds)('%s comes back as it was, and no shorter or longer form is taken', (kind) => {
  const frame = frames.find((each) => each.kind === kind) as Frame
  const bytes = encodeFrame(frame)
  expect(decodeFrame(bytes)).toEqual(frame)
  expect(decodeFrame(Uint8Array.of(...bytes, 0))).toBeUndefined()
  for (let length = 0; length < bytes.length; length++)
    expect(decodeFrame(bytes.subarray(0, length))).toBeUndefined()
})

test.each<[string, Partial<Entry>]>([
  ['an epoch that falls', { term: 1 }],
  ['a damaged configuration', { data: Uint8Array.of(1) }],
])('a proposal with %s is refused', (_, damage) => {
  const damaged = entries.with(2, { ...(entries[2] as Entry), ...damage })
  expect(
    decodeFrame(encodeFrame({ kind: 'PROPOSE', ...head, committed: 0, entries: damaged })),
  ).toBeUndefined()
})

test('damaged bytes are another frame in its one form, or the machine drops them', async () => {
  const damaged = fc
    .tuple(
      fc.constantFrom(...frames),
      fc.array(fc.tuple(fc.nat(), fc.nat(255)), { minLength: 1, maxLength: 3 }),
    )
    .map(([frame, changes]) => {
      const bytes = Uint8Array.from(encodeFrame(frame))
      for (const [at, byte] of changes) bytes[at % bytes.length] = byte
      return bytes
    })
  const { machine: zab } = Ensemble.established(2).at(1)
  await fc.assert(
    fc.property(fc.oneof(damaged, fc.uint8Array({ maxLength: 40 })), (data) => {
      const frame = decodeFrame(data)
      if (frame !== undefined) expect(Buffer.compare(encodeFrame(frame), data)).toBe(0)
      else {
        const message = { type: 'protocol', from: 2, to: 1, term: 1, data } as const
        expect(zab.step({ type: 'receive', message }, 100)).toEqual([])
      }
    }),
    { numRuns: 3_000 },
  )
})
