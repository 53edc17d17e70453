import { type Division, divisions } from '../../../core/contracts/shards.ts'
import type { RangeRequest, WatchEvent } from '../../../core/contracts/store.ts'
import { decodeCommand, encodeMutation } from '../../../core/model/codec.ts'
import type { TxnMutation } from '../../../core/model/txn.ts'
import type { SessionStamp } from '../../../core/model/types.ts'
import { validateMutation } from '../../../core/model/validate.ts'
import * as wire from '../../../core/model/wire.ts'
import type { Spans } from './spans.ts'

export type StampedTxn = TxnMutation & SessionStamp

/** Field by field: on Node.js 20 a spread that adds fields takes microseconds. */
export function stamped({ compare, then, else: otherwise }: TxnMutation, stamp: SessionStamp): StampedTxn {
  const { session, sequence, acknowledged } = stamp
  return { type: 'txn', compare, then, else: otherwise, session, sequence, acknowledged }
}

/** How new the copy that answers a read must be. `floor`: see `read` below. */
const freshnesses = ['linearizable', 'reach-floor', 'floor-or-newest', 'any'] as const
export type Freshness = (typeof freshnesses)[number]

interface Kind<Value> {
  encode(value: Value): unknown
  decode(value: unknown, name: string): Value
}

const plain = <Value>(decode: Kind<Value>['decode']): Kind<Value> => ({ encode: (value) => value, decode })

function among<Value extends string>(values: readonly Value[]): Kind<Value> {
  return plain((value, name) => {
    if (values.includes(value as Value)) return value as Value
    throw wire.malformed(name, value)
  })
}

const uint = plain(wire.uint)
const uints = plain<readonly number[]>(wire.uints)
const flag = plain(wire.boolean)
const key = plain(wire.byteString)
const name = plain((value, what) => {
  if (typeof value === 'string' && value.length > 0 && value.length <= 128) return value
  throw wire.malformed(what, value)
})
const spans = plain<Spans>((value, what) => wire.list(value, what).map((each) => wire.byteString(each, what)))
const range: Kind<RangeRequest> = { encode: wire.encodeRangeRequest, decode: wire.decodeRangeRequest }
const events: Kind<readonly WatchEvent[]> = {
  encode: (list) => list.map(wire.encodeWatchEvent),
  decode: (value, what) => wire.list(value, what).map(wire.decodeWatchEvent),
}
const txn: Kind<StampedTxn> = {
  encode: (value) => encodeMutation(value, value),
  decode(value, what) {
    const command = decodeCommand(wire.bytes(value, what))
    if (command.type !== 'txn') throw wire.malformed(what, value)
    validateMutation(command)
    return command
  },
}
const stamp = { session: uint, sequence: uint, acknowledged: uint }

/**
 * What goes into the log of a shard, as `[type, ...fields]`. Logs are read by later versions: a form never changes. `after`: the revision that the caller has seen; a change
 * gets a greater one. `ended`: those of its leases that the leader has not found in group 1. `epoch`: of the shard in the map by which the caller divided its ranges.
 */
const commandForms = {
  /** By the first leader. */
  begin: { by: among<Division>(divisions), spans },
  /** Answers with a session, as the store's `openSession`. */
  open: { owner: name },
  txn: { after: uint, epoch: uint, txn, ended: uints },
  /** Locks this shard's part of a transaction across shards. The reply tells whether its comparisons hold, and the shard's time. */
  prepare: { after: uint, epoch: uint, txn, ended: uints, id: name, primary: uint, mayWait: flag },
  /** Applies a branch at `revision`. With `others`, at the primary, this is the decision, which is kept for them. */
  finish: { ...stamp, id: name, revision: uint, succeeded: flag, others: uints },
  /** Answers with the decision, if there is one; else the transaction will never be applied here. */
  abort: { id: name, isPrimary: flag },
  forget: { id: name },
  /** No change will be made at this revision or before, but by transactions that are prepared. */
  advance: { revision: uint },
  endLeases: { after: uint, leases: uints },
  compact: { revision: uint },
  /** The steps of a transfer: see `handover.ts`. */
  receive: { transfer: uint },
  sweep: { transfer: uint, attempt: uint, from: key },
  stage: { transfer: uint, attempt: uint, step: uint, events },
  handOver: { transfer: uint, spans },
  takeOver: { transfer: uint, attempt: uint, spans, revision: uint },
} as const

/** What a copy answers without the log. */
const queryForms = {
  /** `floor`: the copy must have every change up to that revision. `maxStalenessMs`: one more than the bound; 0 for none. */
  read: { epoch: uint, txn, freshness: among(freshnesses), floor: uint, maxStalenessMs: uint },
  /** The changes after a revision, as soon as there are some, or once all up to `until` are known. */
  events: { range, after: uint, until: uint, epoch: uint, previous: flag, waitMs: uint },
  leaseKeys: {},
  /** For the keeper. */
  scan: { spans, from: key },
  changes: { spans, after: uint },
  survey: {},
  middle: {},
} as const

type Formed<Forms> = {
  [Type in keyof Forms]: { readonly type: Type } & {
    readonly [Name in keyof Forms[Type]]: Forms[Type][Name] extends Kind<infer Value> ? Value : never
  }
}[keyof Forms]

export type ShardCommand = Formed<typeof commandForms>
export type ShardRequest = ShardCommand | Formed<typeof queryForms>
export type RequestOf<Type extends ShardRequest['type']> = Extract<ShardRequest, { type: Type }>

const fieldsByType = new Map(
  Object.entries({ ...commandForms, ...queryForms }).map(([type, form]) => [
    type,
    Object.entries(form) as [string, Kind<unknown>][],
  ]),
)

export function isCommand(request: ShardRequest): request is ShardCommand {
  return Object.hasOwn(commandForms, request.type)
}

/** Plain values for MessagePack. */
export function encodeShardRequest(request: ShardRequest): unknown[] {
  const values = request as unknown as Readonly<Record<string, unknown>>
  const encoded: unknown[] = [request.type]
  for (const [field, kind] of fieldsByType.get(request.type) ?? []) encoded.push(kind.encode(values[field]))
  return encoded
}

/** Throws `corrupt`, or what `validateMutation` throws. */
export function decodeShardRequest(value: unknown): ShardRequest {
  const parts = wire.list(value, 'a request to a shard')
  const [type] = parts
  const fields = fieldsByType.get(type as string)
  if (fields === undefined || parts.length !== fields.length + 1)
    throw wire.malformed('a request to a shard', type)
  const request: Record<string, unknown> = { type }
  for (const [i, [field, kind]] of fields.entries()) request[field] = kind.decode(parts[i + 1], field)
  return request as unknown as ShardRequest
}
