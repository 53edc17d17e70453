import { isAlthingError } from '../../../src/core/contracts/errors.ts'
import { ShardModel } from '../../../src/blocks/shards/model/shard-model.ts'
import {
  decodeShardRequest,
  encodeShardRequest,
  isCommand,
  type ShardRequest,
} from '../../../src/blocks/shards/model/shard-requests.ts'
import { shardPackr, shardSnapshot } from '../../../src/blocks/shards/model/shard-snapshot.ts'
import { Session } from '../../../src/core/store/session.ts'
import { type FuzzTarget, PropertyViolation, refusal } from '../fuzz-target.ts'

const stamp = { session: 1, sequence: 1, acknowledged: 0 }
const value = Buffer.from('value')
const then = [
  { op: 'put', key: 'a', value, lease: 3 },
  { op: 'delete', key: 'b', end: null, previous: true },
] as const
const txn = { type: 'txn', compare: [], then, else: [{ op: 'range', key: 'a' }], ...stamp } as const
const kv = { key: 'x', value, createRevision: 2, modRevision: 3, version: 2, lease: 0 }
const prepare = {
  type: 'prepare',
  after: 1,
  epoch: 0,
  txn,
  ended: [],
  id: '1.1.x',
  primary: 2,
  mayWait: true,
} as const
const requests: readonly ShardRequest[] = [
  prepare,
  { type: 'txn', after: 300, epoch: 0, txn: { ...txn, sequence: 2 }, ended: [4] },
  { type: 'finish', ...stamp, sequence: 2, id: '1.1.x', revision: 5, succeeded: true, others: [3] },
  { type: 'abort', id: '1.2.x', isPrimary: true },
  { type: 'stage', transfer: 1, attempt: 1, step: 1, events: [{ type: 'put', kv }] },
  { type: 'handOver', transfer: 2, spans: ['a', 'c'] },
  { type: 'endLeases', after: 0, leases: [3] },
  { type: 'events', range: { key: 'a', end: 'b' }, after: 1, until: 2, epoch: 0, previous: true, waitMs: 9 },
]

/** What an ordered shard reads of its clients, and a client of its users. */
export function shardTargets(): FuzzTarget[] {
  const like = { area: 'wire', share: 2, maxInputBytes: 400 } as const
  const seeds = requests.map((request) => Buffer.from(shardPackr.pack(encodeShardRequest(request))))
  return [
    { ...like, name: 'shard-request', seeds, run: applyRequest },
    { ...like, name: 'session-token', seeds: [Buffer.from('1~t2-1z~s3-9~h2-1')], run: readToken },
  ]
}

/** A command that is let into the log must stop no copy, and no snapshot. */
function applyRequest(input: Buffer): string {
  let request: ShardRequest
  try {
    request = decodeShardRequest(shardPackr.unpack(input))
  } catch (error) {
    return isAlthingError(error)
      ? refusal(error, ['corrupt', 'invalid-argument', 'too-large'])
      : notPacked(input, error)
  }
  if (!isCommand(request)) return request.type
  const model = new ShardModel()
  model.apply({ type: 'begin', by: 'range', spans: [''] })
  model.apply({ type: 'open', owner: 'client' })
  model.apply({ type: 'receive', transfer: 1 })
  if (request.type !== 'prepare') model.apply(prepare)
  const answer = model.apply(request)
  return `${request.type} ${isAlthingError(answer)} ${[...shardSnapshot(model)].length}`
}

/** The connection has refused such bytes before a shard sees them. */
function notPacked(input: Buffer, error: unknown): string {
  try {
    shardPackr.unpack(input)
  } catch {
    return 'no MessagePack'
  }
  throw error
}

function readToken(input: Buffer): string {
  let token: string
  try {
    token = new Session(input.toString('latin1')).token
  } catch (error) {
    return refusal(error, ['invalid-argument'])
  }
  if (encodeURI(token) !== token || new Session(token).token !== token)
    throw new PropertyViolation('round-trip', token)
  return `${Math.min(9, token.split('~').length)} counters`
}
