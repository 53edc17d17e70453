import {
  type ConvergentCall,
  decodeAnswer,
  decodeCall,
  encodeAnswer,
  encodeCall,
} from '../../../src/blocks/shards/server/convergent-calls.ts'
import { CopyState } from '../../../src/protocols/convergent/copy-state.ts'
import type { Item } from '../../../src/protocols/convergent/entry.ts'
import { type Body, decodeEnvelope, encodeEnvelope } from '../../../src/protocols/convergent/messages.ts'
import { codecTarget, type FuzzTarget, refusal } from '../fuzz-target.ts'

const stamp = 1_800_000_000_000_000
const known = new Map([
  [1, stamp],
  [3, stamp + 1],
])
const view = { revision: 7, holders: [1, 2, 3], members: [4, 1, 3], evicted: [2] }
const after = [[5, 1, stamp]] as const
const put = { writer: 3, stamp: stamp + 1, value: Uint8Array.of(1, 2), after }
const tombstone = { writer: 1, stamp, value: undefined, after: [] }
const items: Item[] = [['k\xff', { seen: known, versions: [put, tombstone], keepsSiblings: true }]]

const bodies: Body[] = [
  { type: 'beat', top: known, token: 9, echo: 8, stage: 1, mayLead: true },
  { type: 'fetch', id: 1, key: 'a', end: null },
  { type: 'fetched', id: 1, items, next: 'b' },
  { type: 'tops', id: 2, hashes: [0n, 2n ** 64n - 1n], isSealed: true, ofDeletes: after },
  { type: 'askLeaves', id: 3, tops: [5n], hashes: [1n], key: '' },
  { type: 'store', id: 4, items, after: 0, through: stamp },
  { type: 'writes', items, from: new Map(), to: known, hasMore: false },
  { type: 'truncated' },
]

const terms = { quorum: { n: 3, r: 2, w: 2 }, floor: known, after, wantsSiblings: false }

/** What the copies of a quorum or multi-primary shard read: of each other, of clients and from their disks; and what a client reads of them. */
export function convergentTargets(): FuzzTarget[] {
  const common = { area: 'wire', share: 1 } as const
  return [
    codecTarget({
      ...common,
      name: 'convergent-letter',
      values: bodies.map((body) => ({ view, known, body })),
      encode: encodeEnvelope,
      decode: decodeEnvelope,
      kindOf: ({ body }) => body.type,
    }),
    codecTarget<ConvergentCall>({
      ...common,
      name: 'convergent-call',
      values: [
        {
          ...terms,
          operation: { op: 'put', key: 'k', value: put.value },
          maxStalenessMs: undefined,
          replaces: [{ writer: 1, stamp }],
        },
        {
          ...terms,
          operation: { op: 'range', key: 'a', end: 'b', limit: 2 },
          maxStalenessMs: 0,
          replaces: undefined,
        },
      ],
      encode: encodeCall,
      decode: decodeCall,
      essence: ({ operation: { op, key }, ...rest }) => ({ op, key, ...rest }),
    }),
    codecTarget({
      ...common,
      name: 'convergent-answer',
      values: [
        {
          found: [{ key: 'k', writer: 1, stamp, value: put.value }],
          count: 1,
          more: true,
          next: 'l',
          stamp,
          floor: known,
          forget: [2],
          after,
        },
      ],
      encode: encodeAnswer,
      decode: decodeAnswer,
    }),
    { ...common, name: 'convergent-record', maxInputBytes: 600, seeds: [record()], run: replay },
  ]
}

function record(): Uint8Array {
  const state = new CopyState()
  state.setView(view)
  for (const item of items) state.merge(item)
  state.set('gone', undefined)
  return state.takeRecord() as Uint8Array
}

function replay(input: Buffer): string {
  try {
    const state = new CopyState()
    state.replay(input)
    return `accepted ${Math.min(3, state.keys)} keys`
  } catch (error) {
    return refusal(error, ['corrupt'])
  }
}
